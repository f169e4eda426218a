import { once } from 'pawl/fences/once';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { eventually } from './eventually.ts';
import { setUp } from './outages/checks.ts';
import { raiseInMysql, raiseInPostgres } from './outages/columns.ts';
import { LIMITED_ROWS } from './outages/rows.ts';
import { SERVERS } from './outages/servers.ts';

/* A `BEGIN` that the application sends through a pool of one stays open, so the store's statements join that transaction. */

const REFUSE = { onCrash: 'refuse' } as const;
const LOCK_TIMEOUTS = { Postgres: raiseInPostgres('lock_not_available'), MySQL: raiseInMysql(1205) };
/** These keep the size of their pool private, as `known-issues.md` says. */
const HIDDEN_POOL = /Kysely|Prisma 8/;

for (const [database, causeLockTimeout] of Object.entries(LOCK_TIMEOUTS)) {
  describe.skipIf(!SERVERS[database].have())(`once on a pool of one on ${database}`, () => {
    const cleanup = new AsyncDisposableStack();
    let ports: object;
    beforeAll(async () => {
      ports = await SERVERS[database].start(cleanup);
    }, 600_000);
    afterAll(() => cleanup.disposeAsync());

    // An adapter says itself whether it has one connection, and Prisma can't send `BEGIN` to MySQL.
    const skipped = ['your own adapter', database === 'MySQL' && 'Prisma'];
    const rows = LIMITED_ROWS.filter((row) => row.database === database && !row.isInBun).filter(
      ({ library }, at, all) => library !== all[at - 1]?.library && !skipped.includes(library),
    );
    const visible = rows.filter(({ library }) => !HIDDEN_POOL.test(library));

    it.for(database === 'Postgres' ? rows : visible)(
      "O6: doesn't wait after a lock timeout, which may have rolled back a transaction: $library",
      async (row) => {
        await using scene = await setUp(row, ports);
        const { store, client } = scene;
        await eventually(() => store.list());
        const finish = vi.fn(store.finish);
        async function pay() {
          await causeLockTimeout(scene);
          await client.run(client.db, 'BEGIN');
        }
        await expect(once({ ...store, finish }, 'k', pay, REFUSE)).rejects.toMatchObject({
          code: 'PAWL_ONCE_UNRECORDED',
        });
        // On a hidden pool, the second attempt learns that the transaction is aborted.
        expect(finish).toHaveBeenCalledTimes(visible.includes(row) ? 1 : 2);
      },
    );

    it.for(visible)('O6: starts no operation inside a transaction: $library', async (row) => {
      await using scene = await setUp(row, ports);
      const { store, client } = scene;
      await eventually(() => store.list());
      await client.run(client.db, 'BEGIN');
      await expect(once(store, 'a', expect.unreachable, REFUSE)).rejects.toThrow('would join a transaction');
      await client.run(client.db, 'ROLLBACK');
      expect(await once(store, 'a', () => 1, REFUSE)).toBe(1);
    });
  });
}
