import assert from 'node:assert/strict';
import { connect } from 'pawl';
import { PLAIN_CLIENTS } from './openings/redis-clients.ts';

/** Sends SELECT as an application would. */
function select(db, database: number) {
  return typeof db.select === 'function' ? db.select(database) : db.send('SELECT', [`${database}`]);
}

/** Checks that the locks stay in a client's first database, whether that was named in its settings or selected. */
export async function staysInDatabase(title: string, port: number): Promise<void> {
  const { open } = PLAIN_CLIENTS.find((each) => each.title === title);
  for (const [configured, first] of [
    [0, 0],
    [3, 3],
    [0, 4],
  ]) {
    const name = `${title} ${configured} ${first}`;
    const { db, close } = await open({ topology: 'single', port, database: configured });
    if (first !== configured) await select(db, first);
    const [pawl, rival] = [await connect(db), await connect(`redis://127.0.0.1:${port}/${first}`)];
    try {
      await rival.acquire(`theirs ${name}`, { ttlMs: 60_000 });
      await select(db, 2);
      await assert.rejects(pawl.tryAcquire(`theirs ${name}`), {
        code: 'PAWL_STORE_UNUSABLE',
        message: /select\(\)/,
      });
      await select(db, first);
      const lease = await pawl.acquire(`ours ${name}`, { ttlMs: 60_000 });
      for (const other of [2, 0]) {
        await select(db, other);
        assert.equal(await pawl.tryAcquire(`theirs ${name}`), null);
      }
      await select(db, 2);
      await lease.release();
      assert.notEqual(await rival.tryAcquire(`ours ${name}`), null);
      await db.set(name, 'is in the database that the application has selected');
      await select(db, first);
      assert.equal(await db.get(name), null);
    } finally {
      await Promise.all([pawl.close({ drainMs: 0 }), rival.close({ drainMs: 0 })]);
      await close();
    }
  }
}

if (typeof Bun !== 'undefined') await staysInDatabase('Bun.redis', Number(process.argv[2]));
