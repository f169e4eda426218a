import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { mysql2 } from './clients/drivers.ts';
import { knex, knexOnPool } from './clients/knex.ts';
import { HOST, newName } from './databases/database.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const mariadb = newMariadb();
/** The default of `pg`, `mysql2` and Knex. */
const POOL_SIZE = 10;

const onTarnPool = (address) => knexOnPool(address, knex, (owner) => owner.client.pool);
const onCallbackPool = (address) => knexOnPool(address, mysql2, ({ pool }) => pool);

describe.each([
  ['Postgres', postgres, { pg: knexOnPool, tarn: onTarnPool }],
  ['MariaDB', mariadb, { 'mysql2/promise': knexOnPool, mysql2: onCallbackPool, tarn: onTarnPool }],
])("Knex's connectionPool on %s", (_, deployment, pools) => {
  if (!deployment.have()) return it.skip('needs the server');
  beforeAll(() => deployment.start(), 600_000);
  afterAll(() => deployment.stop());

  it.each(Object.entries(pools))(
    'S7: lease.fence creates the fence in the database of a pool from %s',
    async (_, open) => {
      const { db, pawl } = await setUp(deployment, open);
      const tx = await db.transaction();
      await pawl.withLock('a', (lease) => lease.fence(tx)).finally(() => tx.rollback());
      // The table outlasts the rollback only if another connection has created it.
      const tokens = db(deployment === postgres ? 'pawl_fence.token' : 'pawl_fence');
      expect(await tokens.where({ resource: 'a' })).toEqual([]);
    },
  );

  it.each(Object.entries(pools))(
    'S7: lease.transaction commits, and rejects an earlier lease, on a pool from %s',
    async (_, open) => {
      const { client, db, pawl, database } = await setUp(deployment, open);
      await using stale = await pawl.acquire('invoice');
      await stale.transaction(db, (tx) => client.write(tx, 50));
      await database.raise('invoice', stale.token + 1n);
      await expect(stale.transaction(db, (tx) => client.write(tx, 100))).rejects.toMatchObject({
        code: 'PAWL_STALE_TOKEN',
      });
      expect(await database.value()).toBe(50);
    },
  );

  it.each(Object.entries(pools))(
    'H3: maxHoldMs stops a statement of lease.transaction although the pool from %s is full',
    { timeout: 120_000 },
    async (_, open) => {
      const { client, db, pawl, database } = await setUp(deployment, open);
      await pawl.transaction('first use', db, () => {});
      const others = await Promise.all(
        Array.from({ length: POOL_SIZE - 1 }, () => db.client.acquireConnection()),
      );
      const lease = await pawl.acquire('invoice', { maxHoldMs: 1000 });
      const call = lease.transaction(db, async (tx) => {
        await client.write(tx, 50);
        await tx.raw(deployment === postgres ? 'SELECT pg_sleep(600)' : 'SELECT SLEEP(600)');
      });
      await expect(call).rejects.toThrow('maxHoldMs');
      // This waits until the transaction has ended.
      await database.raise('invoice', lease.token + 1n);
      await Promise.all(others.map((connection) => db.client.releaseConnection(connection)));
      expect(await database.value()).toBe(0);
    },
  );

  if (deployment === mariadb) {
    it('S2: connect rejects Knex, and accepts its pool, even with a password (docs/reference/libraries.md)', async () => {
      const { db: admin, address } = await setUp(mariadb, mysql2);
      const user = newName();
      await admin.query(`GRANT ALL ON *.* TO ${user}@'${HOST}' IDENTIFIED BY 'secret'`);
      const { db, close } = await knexOnPool({
        ...address,
        url: address.url.replace('root', `${user}:secret`),
      });
      onTestFinished(close);
      // Knex hides the password of each connection that it borrows.
      await db.raw('SELECT 1');
      await expect(connect(db)).rejects.toThrow('Pass the pool itself');
      await using pawl = await connect(db.client.config.connectionPool);
      await pawl.withLock('a', (lease) => db.transaction((tx) => lease.fence(tx)));
    });
  }
});

describe.skipIf(!postgres.have())("Knex's connectionPool from pg", () => {
  it.each(['transaction', 'fence'])(
    "C6: the idle timeout of lease.%s doesn't crash the process",
    async (call) => {
      const { db, pawl } = await setUp(postgres, knexOnPool);
      db.client.config.connectionPool.removeAllListeners('error');
      await using lease = await pawl.acquire('a');
      const limit = { maxIdleMs: 1000 };
      const idle = async (tx) => {
        const { connection } = await tx.client.acquireConnection();
        await expect.poll(() => connection.stream.closed).toBe(true);
        await tx('invoice').update({ total: 50 });
      };
      const own = () => db.transaction((tx) => lease.fence(tx, limit).then(() => idle(tx)));
      await expect(call === 'fence' ? own() : lease.transaction(db, idle, limit)).rejects.toThrow(
        /idle|not queryable/,
      );
      expect(await db('invoice').pluck('total')).toEqual([0]);
    },
  );

  it("S2: connect rejects Knex, whose locks would be in the driver's default database", async () => {
    const { db } = await setUp(postgres, knexOnPool);
    await expect(connect(db)).rejects.toThrow(/connectionPool.*Pass the pool itself.*pawl move/);
    await (await connect(db.client.config.connectionPool)).close();
  });
});
