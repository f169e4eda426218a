/* Uses Pawl with `pg` as the only driver, and prints what happened as JSON. */
import * as pawl from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import * as fences from 'pawl/fences';
import { serve } from 'pawl/server';
import pg from 'pg';

async function lateWrite(where, pool) {
  const client = await pawl.connect(where);
  const name = `lock-${Math.random()}`;
  const write = (lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1'));
  const error = await client
    .withLock(name, { fenced: true }, async (lease) => {
      const other = await pawl.connect(where);
      await other.breakLock(name, { token: lease.token, reason: 'a test' });
      await other.withLock(name, write).finally(() => other.close());
      await write(lease);
    })
    .catch((error) => error);
  await client.close();
  return error instanceof fences.StaleTokenError ? error.name : error?.stack;
}

async function main() {
  const url = process.env.DATABASE_URL;
  const pool = new pg.Pool({ connectionString: url });
  const server = await serve({ engine: memoryEngine(), port: 0 });
  const said = { lateWrites: [], missing: [] };
  for (const where of [url, pool, server.url, './locks.db']) {
    said.lateWrites.push(await lateWrite(where, pool));
  }
  for (const scheme of ['redis', 'mysql', 'mongodb', 'etcd']) {
    const error = await pawl
      .connect(`${scheme}://127.0.0.1:${new URL(server.url).port}/0`)
      .catch((error) => error);
    said.missing.push(/npm install (\S+)\./.exec(error.message)?.[1] ?? error.stack);
  }
  const errors = Object.entries({ ...pawl, ...fences }).filter(
    ([, value]) => value.prototype instanceof Error,
  );
  said.errors = errors.length;
  said.renamed = errors.filter(([name, value]) => value.name !== name).map(([name]) => name);
  await Promise.all([server.close(), pool.end()]);
  console.log(JSON.stringify(said));
}
main();
