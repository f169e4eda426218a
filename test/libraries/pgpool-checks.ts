import assert from 'node:assert/strict';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { once, postgresOnceStore } from 'pawl/fences/once';
import { postgresFence } from 'pawl/fences/postgres';
import { Client } from 'pg';
import { CELLS } from './cells.ts';
import { READ } from './clients/sql.ts';

/*
 * What each client must do behind Pgpool-II, whose standby has the invoice 1 with a total of 0 and nothing newer. The checks need no
 * Vitest, so Bun can run them too.
 */

const HOLDERS = 4;

/** Several holders add 1 to the total. One that read from the standby would overwrite what the others have added. */
async function addUp({ client, pawl, total }, transact) {
  const add = async (tx) => client.write(tx, (await client.read(tx)) + 1);
  await Promise.all(
    Array.from({ length: HOLDERS }, () => pawl.withLock('invoice', (lease) => transact(lease, add))),
  );
  assert.equal(await total(), HOLDERS);
}

const AFTER_FENCE = 'S8: after lease.fence, a transaction reads what the previous holder has written';

const PGPOOL_CHECKS = {
  'S8: lease.transaction reads what the previous holder has written': (scene) =>
    addUp(scene, (lease, add) => lease.transaction(scene.client.db, add)),

  [AFTER_FENCE]: (scene) =>
    addUp(scene, (lease, add) => scene.client.transaction((tx) => lease.fence(tx).then(() => add(tx)))),

  async 'S7: the fence rejects a token below the one that raise has stored'({ client }) {
    const fence = postgresFence();
    await fence.raise(client.db, 'invoice', 8n);
    await assert.rejects(
      fence.transaction(client.db, 'invoice', 7n, () => {}),
      { code: 'PAWL_STALE_TOKEN' },
    );
    await assert.rejects(fence.raise(client.db, 'invoice', 7n), { code: 'PAWL_STALE_TOKEN' });
    assert.equal(await fence.forget(client.db, 9n), 1);
  },

  async 'H3: maxHoldMs cancels a statement that hangs'({ client, pawl }) {
    await pawl.transaction('invoice', client.db, () => {});
    const lease = await pawl.acquire('invoice', { maxHoldMs: 2500 });
    const hang = (tx) => client.run(tx, "DO 'BEGIN PERFORM pg_sleep(600); END'");
    await assert.rejects(lease.transaction(client.db, hang, { maxIdleMs: 600_000 }), /maxHoldMs/);
    assert.equal(await pawl.transaction('invoice', client.db, () => 'written'), 'written');
  },

  async 'once returns the result that it has just recorded'({ client }) {
    const store = postgresOnceStore(client.db);
    const send = (text: string) => once(store, 'mail', () => text, { onCrash: 'repeat', runMs: 60_000 });
    assert.deepEqual([await send('first'), await send('second')], ['first', 'first']);
  },
};

/** The names of the checks that apply to a library. */
export function pgpoolChecksOf({ lacks }): string[] {
  return Object.keys(PGPOOL_CHECKS).filter((name) => name !== AFTER_FENCE || !lacks.fenceCall);
}

/** Runs one check with one library. `url` leads through Pgpool, and `primaryUrl` directly to the same database on the primary. */
export async function runPgpoolCheck({ library, check, url, primaryUrl }): Promise<void> {
  const cell = CELLS.find((each) => each.library === library && each.database === 'Postgres');
  // Only the store's connections can interrupt a serverless connection.
  const store = library.includes('serverless') ? url : memoryEngine();
  const [client, pawl] = [await cell.connect({ dialect: 'postgres', url }), await connect(store)];
  const primary = new Client(primaryUrl);
  await primary.connect();
  const total = async () => (await primary.query(READ)).rows[0].total;
  try {
    await PGPOOL_CHECKS[check]({ client, pawl, total });
  } finally {
    await Promise.all([pawl.close(), client.close(), primary.end()]);
  }
}

if (import.meta.main) {
  await runPgpoolCheck(JSON.parse(process.argv[2]));
  process.exit(0);
}
