import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { patchTypeorm, typeormTransactional } from './clients/ambient.ts';
import { typeorm } from './clients/typeorm.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const REFUSED = { code: 'PAWL_FENCE_USAGE', message: expect.stringContaining('lease.fence') };
const UPDATE = 'UPDATE invoice SET total = 7';

beforeAll(patchTypeorm);

async function transactional(address) {
  const app = await typeormTransactional(address);
  await app.connect();
  // Nest injects the manager that the DataSource had at startup.
  return { ...app, db: app.client, injected: app.client.manager };
}

for (const [name, deployment] of Object.entries({ Postgres: postgres, MariaDB: newMariadb() }))
  describe.skipIf(!deployment.have())(`TypeORM on ${name}`, () => {
    beforeAll(() => deployment.start?.(), 600_000);
    afterAll(() => deployment.stop?.());

    it('S7: lease.transaction throws inside typeorm-transactional, where it would commit nothing', async () => {
      const { db, client, pawl } = await setUp(deployment, transactional);
      const callback = vi.fn();
      for (const each of [client.injected, db, db.createQueryRunner()])
        await expect(client.inside(() => pawl.transaction('a', each, callback))).rejects.toMatchObject(
          REFUSED,
        );
      expect(callback).not.toHaveBeenCalled();
    });

    it('S7: lease.fence works there, and lease.transaction commits outside (docs/reference/transactions.md)', async () => {
      const { db, client, pawl, database } = await setUp(deployment, transactional);
      await pawl.withLock('a', (lease) =>
        client.inside(() => lease.fence(db.manager).then(() => client.injected.query(UPDATE))),
      );
      expect(await database.value()).toBe(7);
      await pawl.transaction('a', client.injected, (tx) => tx.query('UPDATE invoice SET total = 8'));
      expect(await database.value()).toBe(8);
    });

    it('still runs inside a test tool that shares one query runner (docs/reference/compatibility.md)', async () => {
      const { db, pawl, database } = await setUp(deployment, typeorm);
      await pawl.transaction('a', db, () => {});
      const [before, shared] = [await database.value(), db.createQueryRunner()];
      // This is all that such a tool does before each test.
      const release = vi.spyOn(shared, 'release').mockResolvedValue(undefined);
      vi.spyOn(db, 'createQueryRunner').mockReturnValue(shared);
      await shared.startTransaction();
      await pawl.transaction('a', db.manager, (tx) => tx.query(UPDATE));
      expect(await db.query('SELECT total FROM invoice')).toEqual([{ total: 7 }]);
      await shared.rollbackTransaction();
      release.mockRestore();
      await shared.release();
      expect(await database.value()).toBe(before);
    });
  });
