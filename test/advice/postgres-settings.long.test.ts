import { describe, expect, it } from 'vitest';
import { installGuard, postgresFence } from '../../src/fences/postgres/index.ts';
import { connect } from '../../src/index.ts';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { PostgresPair } from '../support/servers/postgres-pair.ts';
import { havePgBouncer, PgBouncer } from '../support/servers/postgres-poolers.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import {
  closing,
  newPgPool,
  newShop,
  postgresUrl,
  quote,
  STALE,
  started,
  succeeds,
  tool,
} from './database-setup.ts';

const bench = new Bench();
const add = (tx) => tx.query('UPDATE invoice SET total = total + 50');
const pay = (store, result: string) => once(store, 'order', () => result, { onCrash: 'refuse' });

const FENCED_WRITES = {
  'lease.transaction': (pawl, pool) => pawl.withLock('invoice', (lease) => lease.transaction(pool, add)),
  'pawl.transaction': (pawl, pool) => pawl.transaction('invoice', pool, add),
  'lease.fence': async (pawl, pool) => {
    await using lease = await pawl.acquire('invoice');
    const tx = closing(await pool.connect(), 'release');
    await tx.query('BEGIN');
    await lease.fence(tx);
    await add(tx);
    await tx.query('COMMIT');
  },
};

describe.skipIf(!havePostgres())('Postgres', () => {
  it.each(Object.keys(FENCED_WRITES))(
    'S7: %s only shuts a stale holder out if its client has the option fence (docs/reference/postgres.md)',
    async (call) => {
      const [{ url, pool }, fence] = [await newShop(), { schema: 'shop_fence' }];
      await using pawl = await connect(url, { schema: 'shop_locks' });
      const oldToken = await pawl.withLock('invoice', ({ token }) => token);
      const staleWrite = () => postgresFence(fence).transaction(pool, 'invoice', oldToken, add);
      await FENCED_WRITES[call](pawl, pool);
      await staleWrite();
      await using shop = await connect(url, { schema: 'shop_locks', fence });
      await FENCED_WRITES[call](shop, pool);
      await expect(staleWrite()).rejects.toMatchObject(STALE);
    },
  );

  it("an application with its own table doesn't skip a key that another has used (docs/reference/postgres.md)", async () => {
    const { pool } = await newShop();
    await pay(postgresOnceStore(pool), 'other');
    expect(await pay(postgresOnceStore(pool), 'shop')).toBe('other');
    expect(await pay(postgresOnceStore(pool, { table: 'shop_once' }), 'shop')).toBe('shop');
  });

  it("the pool's timeout outlasts a stall of 11 seconds (docs/databases/postgres.md)", async () => {
    const { url, pool, total } = await newShop();
    const query_timeout = Number(quote('databases/postgres', /`query_timeout: (\d+_\d+)`/).replace('_', ''));
    const blocker = closing(await pool.connect(), 'release');
    await blocker.query('BEGIN; LOCK invoice');
    await Promise.all([add(newPgPool(url, { query_timeout })), blocker.query('SELECT pg_sleep(11); COMMIT')]);
    expect(await total()).toBe(150);
  });

  it.each(['from the start', 'later'])(
    'J1, O2, S7: a narrow publication that gets the locks %s carries ticks, records and tokens (docs/reference/postgres.md)',
    async (when) => {
      const settings = ['wal_level = logical', 'wal_retrieve_retry_interval = 100ms'];
      const [from, to] = await Promise.all(
        [1, 2].map(() => started(new PostgresServer(settings)).then(postgresUrl)),
      );
      const [publisher, subscriber] = [newPgPool(from), newPgPool(to)];
      for (const pool of [publisher, subscriber]) await pool.query('CREATE TABLE marker (id int)');
      await publisher.query('CREATE PUBLICATION narrow FOR TABLE marker');
      await subscriber.query(`CREATE SUBSCRIPTION name CONNECTION '${from}' PUBLICATION narrow`);

      const schemas = quote('reference/postgres', /publication must include (.+?)\./).match(/pawl\w*/g);
      const count = async (rows: string) => (await subscriber.query(`SELECT FROM ${rows}`)).rowCount;
      async function follow(truncate: string, added: string[]) {
        await succeeds(bench, 'migrate', '--db', to);
        await subscriber.query(truncate);
        await succeeds(bench, 'migrate', '--db', from);
        await publisher.query(`ALTER PUBLICATION narrow ADD TABLES IN SCHEMA ${added}`);
        await subscriber.query(quote('reference/postgres', /`(ALTER SUBSCRIPTION .+?)`/));
        await expect.poll(() => count("pg_subscription_rel WHERE srsubstate <> 'r'")).toBe(0);
      }
      await follow(
        quote('reference/postgres', /`(TRUNCATE .+?)`/),
        schemas.filter((name) => when !== 'later' || name !== 'pawl'),
      );

      async function runApplication(pool, result: string) {
        await using pawl = await connect(pool);
        await pawl.transaction('invoice', pool, () => {});
        return [
          (await pawl.oncePer('report', { exactly: 1 }, () => {})).ran,
          await pay(postgresOnceStore(pool), result),
        ];
      }
      await runApplication(publisher, 'first');
      if (when === 'later')
        await follow(`TRUNCATE ${quote('reference/postgres', /empty only `(.+?)`/)}`, ['pawl']);
      await publisher.query('INSERT INTO marker VALUES (1)');
      await expect.poll(() => count('marker')).toBe(1);
      await subscriber.query('DROP SUBSCRIPTION name');
      await expect(postgresFence().raise(subscriber, 'invoice', 1n)).rejects.toMatchObject(STALE);
      expect(await runApplication(subscriber, 'second')).toEqual([false, 'first']);
    },
  );

  it.each([
    ['work if it has run pawl migrate before a second role is used', 'before', true],
    ['fail if it only runs pawl migrate afterwards', 'afterwards', false],
  ])("the first role's backup and cleanup %s (docs/reference/postgres.md)", async (_, when, work) => {
    const server = await started(new PostgresServer());
    const [first, second] = ['first', 'app'].map((role) =>
      postgresUrl(server).replace('postgres@', `${role}@`),
    );
    const admin = newPgPool(postgresUrl(server));
    await admin.query(`CREATE USER first; CREATE USER app;
      GRANT CREATE ON DATABASE postgres TO first, app; GRANT CREATE ON SCHEMA public TO first`);
    const command = quote('reference/postgres', /`pawl (\w+ --db) URL` as the first role/).split(' ');
    if (when === 'before') {
      await succeeds(bench, ...command, first);
      await admin.query(`GRANT USAGE ON SCHEMA pawl_fence TO app; GRANT SELECT ON pawl_fence.meta TO app;
        GRANT SELECT, INSERT, UPDATE ON pawl_fence.token TO app`);
    }
    await using pawl = await connect(first);
    await pawl.transaction('invoice', newPgPool(second), () => {});
    if (when === 'afterwards') await bench.run(...command, first);

    const [dump] = await Promise.allSettled([tool('pg_dump', [first])]);
    const cleanup = await bench.run('fence', 'clean', '--db', first, '--locks', first);
    expect([dump.status === 'fulfilled', cleanup.code === 0]).toEqual([work, work]);
  });

  it.skipIf(!havePgBouncer())(
    "PgBouncer's open connection keeps a role's old statement_timeout for a new client (docs/reference/postgres.md)",
    async () => {
      const server = await started(new PostgresServer());
      const [direct, pooled] = [postgresUrl(server), postgresUrl(await started(new PgBouncer(server)))];
      const limitAt = async (url: string) =>
        (await newPgPool(url).query('SHOW statement_timeout')).rows[0].statement_timeout;
      await newPgPool(direct).query("ALTER ROLE postgres SET statement_timeout = '55s'");
      await limitAt(pooled);
      await newPgPool(direct).query('ALTER ROLE postgres RESET statement_timeout');
      expect([await limitAt(direct), await limitAt(pooled)]).toEqual(['0', '55s']);
    },
  );

  it.skipIf(!havePgBouncer())(
    'C2: a direct connection keeps its lease while PgBouncer is full (docs/databases/hosted.md)',
    async () => {
      const server = await started(new PostgresServer());
      const pool = newPgPool(postgresUrl(await started(new PgBouncer(server))));
      await using direct = await connect(postgresUrl(server));
      await using pooled = await connect(pool);
      const kept = await direct.acquire('kept', { ttlMs: 5000 });
      const lost = await pooled.acquire('lost', { ttlMs: 5000 });
      await pool.query('SELECT pg_sleep(5.5)');
      expect([kept.held, lost.held]).toEqual([true, false]);
      await kept.transaction(pool, () => {});
    },
  );

  it('harmless writes rid a pool of its connections to the old primary (docs/databases/hosted.md)', async () => {
    const pair = await started(new PostgresPair());
    const pool = newPgPool(postgresUrl(pair), { max: 3, idleTimeoutMillis: 0 });
    await pool.query('CREATE TABLE invoice AS SELECT 100 AS total');
    await installGuard(pool, { table: 'invoice', mode: 'enforce' });
    await using pawl = await connect(bench.db);
    const onEach = async (call) =>
      (await Promise.allSettled(['a', 'b', 'c'].map(call))).map(({ status }) => status);
    const write = () => onEach((name) => pawl.transaction(name, pool, add));
    const heal = () => onEach(() => pool.query(quote('databases/hosted', /`(UPDATE .+?)`/)));
    expect(await heal()).not.toContain('rejected');
    await pair.replicate();
    await pair.switchOver();
    pool.options.connectionString = postgresUrl(pair); // As if the host name had moved.
    await expect.poll(write).not.toContain('fulfilled');
    await heal();
    expect(await write()).not.toContain('rejected');
  });
});
