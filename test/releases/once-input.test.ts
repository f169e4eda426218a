/* The hash of `input` on a table that the previous release keeps using, and on one that was saved without its column. */
import { execFile } from 'node:child_process';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { migrationSql } from '../../src/cli/migrate/migration-sql.ts';
import * as today from '../../src/once/index.ts';
import { pay, startPayment } from '../once/call-contract.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { PREVIOUS } from './release.ts';
import { restore } from './saved.ts';

const previous = await PREVIOUS.load('pawl/fences/once');
const MISMATCH = 'PAWL_ONCE_MISMATCH';
const mariadb = new MariadbServer();
beforeAll(() => (haveMariadb() ? mariadb.start() : undefined), 600_000);
afterAll(() => (haveMariadb() ? mariadb.stop() : undefined));

const newName = () => `once_${crypto.randomUUID().slice(0, 8)}`;

function ownStore(url: string, options = {}) {
  const store = today.onceStore(url, options);
  onTestFinished(() => store.close());
  return store;
}

/** @param layout that of a saved table to start from */
async function postgres(layout?: string, options = {}) {
  const database = new PostgresDatabase();
  await database.create();
  const [{ url }, user] = [database, newName()];
  if (layout) await restore('once', layout, { kind: 'postgres', address: url });
  const pool = new Pool({ connectionString: url });
  onTestFinished(() => pool.end());
  const old = previous.postgresOnceStore(pool, options);
  await old.unfinished();
  async function limitedUrl() {
    await pool.query(
      `CREATE ROLE ${user} LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON pawl_once TO ${user}`,
    );
    return url.replace('postgres@', `${user}@`);
  }
  return { url, pool, old, open: () => ownStore(url, options), limitedUrl, connect: () => pool.connect() };
}

async function mysql(layout?: string) {
  const [name, admin] = [newName(), createPool(mariadb.address)];
  await admin.query(`CREATE DATABASE ${name}`).finally(() => admin.end());
  const url = new URL(`/${name}`, mariadb.address).href;
  if (layout) await restore('once', layout, { kind: 'mariadb', address: url });
  const pool = createPool({ uri: url, multipleStatements: true });
  onTestFinished(() => pool.end());
  const old = previous.mysqlOnceStore(pool);
  await old.unfinished();
  async function limitedUrl() {
    await pool.query(
      `CREATE USER ${name}@'127.0.0.1'; GRANT SELECT, INSERT, UPDATE, DELETE ON pawl_once TO ${name}@'127.0.0.1'`,
    );
    return url.replace('root@', `${name}@`);
  }
  return { url, pool, old, open: () => ownStore(url), limitedUrl, connect: () => pool.getConnection() };
}

function sqlite() {
  const db = new DatabaseSync(':memory:');
  return { old: previous.sqliteOnceStore(db), open: () => today.sqliteOnceStore(db) };
}

const SERVERS = [
  ["Postgres's view", havePostgres(), postgres, '0.9.10'],
  [
    'a plain Postgres table',
    havePostgres(),
    (layout) => postgres(layout, { table: 'public.pawl_once' }),
    '811f433',
  ],
  ['MariaDB', haveMariadb(), mysql, '0.9.10'],
].filter(([, isInstalled]) => isInstalled);

describe.each([...SERVERS, ['SQLite', true, sqlite]])('input on %s', (_, __, setUp) => {
  const payOld = (old, operation, options = {}) =>
    previous.once(old, 'k', operation, { onCrash: 'repeat', ...options });

  it('O3, O8: each release replays the results of the other', async () => {
    const { old, open } = await setUp();
    await previous.once(old, 'old', () => 'first', { onCrash: 'refuse' });
    const store = open();
    expect(await today.once(store, 'old', expect.unreachable, { onCrash: 'refuse', input: 5 })).toBe('first');
    await pay(store, 5, () => 'paid');
    expect(await old.deleteOlderThan(3_600_000)).toBe(0);
    expect([await payOld(old, expect.unreachable), await pay(store, 6)]).toEqual(['paid', MISMATCH]);
    expect(await old.deleteOlderThan(0)).toBe(2);
  });

  it('O1, O8: the previous release waits for a renewed run, and settles one that has kept its error', async () => {
    const { old, open } = await setUp();
    const store = open();
    await store.begin('long', 'one', { runMs: -1, takeOver: false, note: { isRenewed: true } });
    await store.renew([{ key: 'long', run: 'one' }], 60_000);
    await expect(previous.once(old, 'long', expect.unreachable, { onCrash: 'repeat' })).rejects.toMatchObject(
      {
        code: 'PAWL_ONCE_RUNNING',
      },
    );
    await pay(store, 5, () => Promise.reject(new Error('Die Karte wurde zurückgewiesen.')));
    const [{ run, pid }] = await old.list({ key: 'k' });
    await old.settle('k', { run, happened: true, value: 'paid' });
    expect([pid, await pay(store, 5), await pay(store, 6)]).toEqual([process.pid, 'paid', MISMATCH]);
  });

  it('O8: ignores the hash of an expired result after the previous release has reused its key', async () => {
    const { old, open } = await setUp();
    const store = open();
    await pay(store, 5, () => 'expires', { keepMs: 500 });
    await sleep(550);
    const during = await payOld(old, () => pay(store, 6));
    expect([during, await pay(store, 6)]).toEqual(['PAWL_ONCE_RUNNING', 'PAWL_ONCE_RUNNING']);
  });

  it('O8: ignores the hash of a crashed run after the previous release has taken over', async () => {
    const { old, open } = await setUp();
    const store = open();
    await pay(store, 5, () => JSON.parse(''));
    await payOld(old, () => 'paid');
    expect(await pay(store, 6)).toBe('paid');
  });

  it('O8: keeps the hash if a store that has never seen one records the result', async () => {
    const { open } = await setUp();
    const [store, webhook] = [open(), open()];
    await webhook.list();
    const payment = await startPayment(store);
    await webhook.finish('k', '"paid"', undefined);
    expect([await payment.end('paid'), await pay(store, 6)]).toEqual(['paid', MISMATCH]);
  });
});

describe.each(SERVERS)('the column for input on %s', (_, __, setUp, layout) => {
  it.each([
    [
      'pawl migrate',
      ({ url }) =>
        promisify(execFile)(process.execPath, [
          '--conditions=pawl-source',
          'bin/pawl.js',
          'migrate',
          '--db',
          url,
        ]),
    ],
    ['its SQL', ({ url, pool }) => pool.query(migrationSql({ db: url }).repeat(2))],
  ])('O8: without the privilege, only a call with input fails, until %s has run', async (_, migrate) => {
    const database = await setUp(layout);
    const store = ownStore(await database.limitedUrl());
    expect(await today.once(store, 'plain', () => 'paid', { onCrash: 'refuse' })).toBe('paid');
    await expect(today.once(store, 'k', expect.unreachable, { onCrash: 'refuse', input: 5 })).rejects.toThrow(
      'Run "pawl migrate"',
    );
    await migrate(database);
    expect([await pay(store, 5, () => 'paid'), await pay(store, 6)]).toEqual(['paid', MISMATCH]);
  });

  it("O8: doesn't queue behind a long transaction, and is added by a later call", async () => {
    const { open, connect } = await setUp(layout);
    const [store, backup] = [open(), await connect()];
    await backup.query('BEGIN; SELECT * FROM pawl_once');
    const blocked = await pay(store, 5);
    await backup.query('COMMIT').finally(() => backup.release());
    expect([blocked, await pay(store, 5, () => 'paid')]).toEqual(['PAWL_ENGINE_UNAVAILABLE', 'paid']);
  });
});

it('O8, U3: gives every input the same hash as the previous release', async () => {
  const hashBy = async ({ once, memoryOnceStore }, input) => {
    const store = memoryOnceStore();
    await once(store, 'k', () => 'paid', { onCrash: 'refuse', input });
    return (await store.begin('k', 'retry', { runMs: 1, takeOver: false })).hash;
  };
  // JavaScript treats some of these names specially, or doesn't keep them in the order in which they were added.
  const field = fc.oneof(
    fc.constantFrom('__proto__', 'toJSON', '2', '10', '-1', ''),
    fc.string({ unit: 'binary' }),
  );
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(fc.jsonValue({ maxDepth: 0 }), fc.date()),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(field, tie('value'), { maxKeys: 6 }),
    ),
  }));
  const agrees = async (input) => {
    const hash = await hashBy(today, input);
    expect([hash, hash.length]).toEqual([await hashBy(previous, input), 32]);
  };
  await fc.assert(fc.asyncProperty(value, agrees), { numRuns: 500 });
});

it.skipIf(!havePostgres())("U4: adding the column keeps the options of Postgres's view", async () => {
  const { pool, open } = await postgres('0.9.10');
  await pool.query('ALTER VIEW pawl_once SET (security_barrier = true)');
  expect(await pay(open(), 5, () => 'paid')).toBe('paid');
  const { rows } = await pool.query(
    "SELECT reloptions FROM pg_class WHERE oid = 'public.pawl_once'::regclass",
  );
  expect(rows).toEqual([{ reloptions: ['security_barrier=true'] }]);
});
