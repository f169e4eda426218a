import { setTimeout as sleep } from 'node:timers/promises';
import { createConnection } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { CELLS } from './cells.ts';
import { mysql2, pgPool } from './clients/drivers.ts';
import { statements, writing } from './clients/sql.ts';
import { newMariadb, newMysql } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { loadDrivers } from './load-drivers.ts';

/** More than the default size of each library's pool. */
const CROWD = 12;
const HOLD_MS = 3000;

const oneConnection = {
  library: 'mysql2, one connection',
  async connect({ url }) {
    const db = (await createConnection(url)).on('error', () => {});
    return { ...statements(db, (tx, text) => tx.query(text)), close: () => db.destroy() };
  },
};

describe.each([
  ['Postgres', postgres, pgPool],
  ['MySQL', newMysql(), mysql2],
  ['MariaDB', newMariadb(), mysql2],
])('maxHoldMs on %s', { timeout: 120_000 }, (name, deployment, openDriver) => {
  if (!deployment.have()) return it.skip('needs the server');
  beforeAll(() => deployment.start(), 600_000);
  afterAll(() => deployment.stop());

  /** The invoice 2 stays locked, so a statement on it hangs. */
  async function blocked(open, { locksInDatabase = false, takesRole = false } = {}) {
    const database = await (await deployment.reserve())();
    const address = await database.address();
    const other = await openDriver(address);
    if (takesRole) {
      const place = new URL(address.url).pathname.slice(1);
      await other.db.query(`CREATE ROLE of_${place} IN ROLE pg_read_all_data, pg_write_all_data;
        GRANT CREATE ON DATABASE ${place} TO of_${place}; ALTER DATABASE ${place} SET role = of_${place}`);
    }
    const client = await open(address);
    // On a busy machine, connecting can time out while the other tests are setting up their databases.
    const pawl = await vi.waitFor(() => connect(locksInDatabase ? address.url : memoryEngine()), 60_000);
    await pawl.transaction('first use', client.db, () => {});
    await other.db.query('INSERT INTO invoice VALUES (2, 0)');
    const [locked, unblock] = [Promise.withResolvers(), Promise.withResolvers()];
    const blocker = other.transaction(async (tx) => {
      locked.resolve(await tx.query('UPDATE invoice SET total = 1 WHERE id = 2'));
      await unblock.promise;
    });
    await locked.promise;
    return {
      client,
      pawl,
      /** Runs the callback until `maxHoldMs` ends it, and checks that the next holder can write through another pool. */
      async cutOff(work) {
        const lease = await pawl.acquire('invoice', { maxHoldMs: HOLD_MS });
        const call = lease.transaction(client.db, work, { maxIdleMs: 600_000 }).catch((error) => error);
        const next = pawl.transaction('invoice', other.db, (tx) =>
          tx.query('UPDATE invoice SET total = total + 1 WHERE id = 1'),
        );
        expect(
          await Promise.race([next.then(() => 'written'), sleep(30_000, 'blocked', { ref: false })]),
        ).toBe('written');
        unblock.resolve();
        expect(await call).toMatchObject({ message: expect.stringContaining('maxHoldMs') });
        expect(await database.value()).toBe(1);
      },
      async [Symbol.asyncDispose]() {
        unblock.resolve();
        await blocker;
        await Promise.all([pawl.close(), client.close(), other.close()]);
        await database.stop();
      },
    };
  }

  const BLOCKED = 'UPDATE invoice SET total = 2 WHERE id = 2';
  const cells = CELLS.filter(
    ({ database, library, isInBun }) => database === name && !isInBun && library !== 'your own adapter',
  );
  beforeAll(() => loadDrivers(deployment, cells), 600_000);

  it.concurrent.each(name === 'Postgres' ? cells : [...cells, oneConnection])(
    'L1: the next holder writes although a statement hangs and the pool is full: $library (docs/reference/locks.md)',
    async ({ library, connect: open }) => {
      // Kysely and Prisma 8 hide their pools, so only the connections of the store are left.
      await using scene = await blocked(open, { locksInDatabase: /Kysely|Prisma 8/.test(library) });
      const { client } = scene;
      const crowd = [];
      await scene.cutOff(async (tx) => {
        await client.write(tx, 100);
        // Fill the pool with statements that wait for the row that this callback has locked.
        if (!library.includes('one '))
          for (let i = 0; i < CROWD; i += 1)
            crowd.push(
              Promise.resolve(client.run(client.db, 'UPDATE invoice SET total = total WHERE id = 1')).catch(
                () => {},
              ),
            );
        await client.run(tx, BLOCKED);
      });
      await Promise.all(crowd);
    },
  );

  it.concurrent.each(name === 'Postgres' ? cells : [])(
    'L1: the next holder writes although the connections take another role after their login: $library',
    async ({ library, connect: open }) => {
      await using scene = await blocked(open, {
        takesRole: true,
        locksInDatabase: library.includes('serverless'),
      });
      await scene.cutOff((tx) => scene.client.run(tx, BLOCKED));
    },
  );

  const leftBehind = {
    'a statement that it has not awaited': (tx) => void tx.query(BLOCKED).catch(() => {}),
    'statements that the fence does not see': (tx) => {
      for (let i = 0; i < 50; i += 1) (tx.connection?.query ? tx.connection : tx).query(BLOCKED, () => {});
      return new Promise(() => {});
    },
  };
  it.concurrent.each(Object.keys(leftBehind))(
    'L1: the next holder writes even if the callback leaves behind %s',
    async (what) => {
      await using scene = await blocked(openDriver);
      await scene.cutOff(async (tx) => {
        await tx.query(writing(100));
        await leftBehind[what](tx);
      });
    },
  );
});
