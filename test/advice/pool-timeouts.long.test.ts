import { setTimeout as sleep } from 'node:timers/promises';
import { once, onceStore, postgresOnceStore } from 'pawl/fences/once';
import { Client } from 'pg';
import { describe, expect, it } from 'vitest';
import { havePgBouncer, PgBouncer } from '../support/servers/postgres-poolers.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { closing, postgresUrl, quote, started } from './database-setup.ts';
import { loadSample } from './guide-sample.ts';

/** The migration and the timeout of the application's pool are this many times shorter than in real life. */
const SCALE = 20;
const MIGRATION_MS = 180_000 / SCALE;
/** Like a realistic `statement_timeout`, this is longer than the 5 seconds for which `once` retries. */
const LIMIT_MS = 5500;

const scopeFor = (url: string) => ({ process: { env: { DATABASE_URL: url } }, console: { error() {} } });

async function applicationPool(url: string, settings = {}) {
  const pool = await loadSample({ page: 'docs/deploy/service.md', declares: 'const pool' }, scopeFor(url));
  Object.assign(pool.options, settings);
  return closing(pool, 'end');
}

const openStore = (url: string) => closing(onceStore(url), 'close');

async function tokenPool(url: string) {
  const sample = { page: 'docs/tasks/token-refresh.md', declares: 'const tokenPool' };
  return closing(await loadSample(sample, scopeFor(url)), 'end');
}

async function newConnection(url: string): Promise<Client> {
  const client = new Client(url).on('error', () => {});
  await closing(client, 'end').connect();
  return client;
}

/** Starts a migration that locks the table `article` until the caller commits it. */
async function beginMigration(url: string): Promise<Client> {
  const migration = await newConnection(url);
  await migration.query('CREATE TABLE article (id int)');
  await migration.query('BEGIN; ALTER TABLE article ADD title text');
  return migration;
}

/** Keeps each connection of the pool busy with a read of `article`, until the read succeeds. */
function keepReading(pool): Promise<unknown> {
  const read = async () => {
    while (!pool.ending && !(await pool.query('TABLE article').catch(() => {}))) await sleep(20);
  };
  return Promise.all(Array.from({ length: pool.options.max }, read));
}

/** @returns the result of the payment, or the error that it failed with */
const pay = (store, key: string, charge = (): unknown => 'paid', options = {}) =>
  once(store, key, charge, { onCrash: 'refuse', ...options }).catch((error) => error);

describe.skipIf(!havePostgres())("the application's pg pool", () => {
  const advisedTimeout = () =>
    Number(quote('databases/postgres', /^\| `pg` .*`query_timeout: ([\d_]+)`/m).replaceAll('_', ''));

  it.each([
    ['as the service creates it', () => ({})],
    ['with the advised timeout', () => ({ query_timeout: advisedTimeout() })],
  ])(
    '%s leaves room for payments during a migration of three minutes (docs/databases/postgres.md)',
    async (_, settings) => {
      // This is one instance's share of the server. The pool would take all of it after timing out twice.
      const url = postgresUrl(await started(new PostgresServer(['max_connections = 30'])));
      const [pool, store] = [await applicationPool(url, settings()), openStore(url)];
      pool.options.query_timeout &&= pool.options.query_timeout / SCALE;
      const migration = await beginMigration(url);
      const reads = keepReading(pool);
      await sleep(MIGRATION_MS);
      const payments = await Promise.all(['a', 'b', 'c', 'd', 'e'].map((key) => pay(store, key)));
      await migration.query('COMMIT');
      await reads;
      expect(payments.map(String)).toEqual(Array(5).fill('paid'));
    },
  );

  it("O7: a stall blocks no key, wherever the pool's statement_timeout is set (docs/databases/postgres.md)", async () => {
    const setting = quote(
      'reference/postgres',
      /`(statement_timeout)`[^\n]*Set it only on your application's pool/,
    );
    const server = await started(new PostgresServer());
    const admin = await newConnection(postgresUrl(server));
    await admin.query('CREATE ROLE shared LOGIN SUPERUSER; CREATE ROLE own LOGIN SUPERUSER');

    /** Keeps a payment from recording its result for 9 seconds. @returns the outcome of a retry after the stall */
    async function retryAfterStall(database: string, role?: string) {
      const urlOf = (user: string) => `postgres://${user}@127.0.0.1:${server.port}/${database}`;
      const pool = await applicationPool(urlOf(role ?? 'shared'), role ? {} : { [setting]: LIMIT_MS });
      const [store, blocker] = [openStore(urlOf('shared')), await newConnection(urlOf('postgres'))];
      await pay(postgresOnceStore(blocker), 'creates the table');
      if (role)
        await blocker.query(`ALTER ROLE ${role} IN DATABASE ${database} SET ${setting} = ${LIMIT_MS}`);

      let stall: Promise<unknown>;
      async function charge() {
        await blocker.query('BEGIN; LOCK pawl_once');
        const read = expect(pool.query('TABLE pawl_once')).rejects.toThrow('statement timeout');
        stall = Promise.all([read, blocker.query('SELECT pg_sleep(9); COMMIT')]);
        return 'paid';
      }
      await pay(store, 'order', charge, { runMs: LIMIT_MS, onUnrecorded() {} });
      await stall;
      const retry = await pay(store, 'order', () => 'paid twice', { runMs: LIMIT_MS });
      return retry.code ?? retry;
    }

    for (const database of ['a', 'b', 'c']) await admin.query(`CREATE DATABASE ${database}`);
    const [onPool, onOwnRole, onSharedRole] = await Promise.all([
      retryAfterStall('a'),
      retryAfterStall('b', 'own'),
      retryAfterStall('c', 'shared'),
    ]);
    expect({ onPool, onOwnRole, onSharedRole }).toEqual({
      onPool: 'paid',
      onOwnRole: 'paid',
      onSharedRole: 'paid',
    });
  });

  it.skipIf(!havePgBouncer())(
    "only holds up payments during a migration if it and tokenPool, in two instances, can take all of PgBouncer's connections (docs/databases/hosted.md)",
    async () => {
      const setting = quote('databases/hosted', /`(\w+)` must exceed/);
      const server = await started(new PostgresServer());
      const watcher = await newConnection(postgresUrl(server));
      const migration = await beginMigration(postgresUrl(server));
      const waiting = async () => (await watcher.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount;
      async function storeBehind(size: number) {
        const url = postgresUrl(await started(new PgBouncer(server, [`${setting} = ${size}`])));
        for (const open of [applicationPool, tokenPool, applicationPool, tokenPool])
          void keepReading(await open(url));
        return onceStore(url);
      }
      const counted = quote('databases/hosted', /must exceed (.+?) Otherwise/);
      const sizes = 2 * (counted.includes('`tokenPool`') ? 10 + 5 : 10);
      const [full, roomy] = [await storeBehind(sizes), await storeBehind(sizes + 1)];
      await expect.poll(waiting).toBeGreaterThanOrEqual(2 * sizes);

      const heldUp = pay(full, 'a');
      const during = [await pay(roomy, 'b'), await Promise.race([heldUp, sleep(1000, 'waiting')])];
      await migration.query('COMMIT');
      expect([...during, await heldUp]).toEqual(['paid', 'waiting', 'paid']);
    },
  );
});
