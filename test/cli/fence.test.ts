import { DatabaseSync } from 'node:sqlite';
import { Pool } from 'pg';
import { beforeAll, describe, expect, it } from 'vitest';
import { open } from '../../src/client/open.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const database = new PostgresDatabase();

interface Ledger {
  readonly address: string;
  readonly table: string;
  exec(sql: string): Promise<unknown>;
  /** Runs a statement with a token of the fence `printed`. */
  fenced(resource: string, sql: string): unknown;
  close(): Promise<void>;
}

async function inSqlite(): Promise<Ledger> {
  const address = bench.path('ledger.db');
  const db = new DatabaseSync(address);
  return {
    address,
    table: 'invoices',
    exec: async (sql) => db.exec(sql),
    fenced: (resource, sql) =>
      sqliteFence(db, { table: 'printed' }).transaction(resource, 1n, () => db.exec(sql)),
    close: async () => db.close(),
  };
}

async function inPostgres(): Promise<Ledger> {
  const address = database.url;
  const pool = new Pool({ connectionString: address, max: 1, application_name: 'nightly-job' });
  pool.on('error', () => {});
  return {
    address,
    table: 'public.invoices',
    exec: (sql) => pool.query(sql),
    fenced: (resource, sql) =>
      postgresFence({ schema: 'printed' }).transaction(pool, resource, 1n, (tx) => tx.query(sql)),
    close: () => pool.end(),
  };
}

describe.each([
  ['sqlite', true, inSqlite],
  ['postgres', havePostgres(), inPostgres],
] as const)('pawl fence with %s', (name, have, make) => {
  beforeAll(async () => {
    if (name === 'postgres' && have) await database.create();
  }, 60_000);

  it.skipIf(!have)(
    'install --sql changes nothing, and prints idempotent statements that install the guard',
    async () => {
      const ledger = await make();
      const fence = (...args: string[]) =>
        bench.run('fence', ...args, '--db', ledger.address, '--fence', 'printed');
      await ledger.exec('CREATE TABLE orders (id INTEGER PRIMARY KEY)');
      const printed = await fence(
        'install',
        '--table',
        'orders',
        '--enforce',
        '--resource',
        "it's:{id}",
        '--sql',
      );
      expect(printed, printed.stderr).toMatchObject({ code: 0 });
      await ledger.exec('INSERT INTO orders VALUES (1)');
      await expect(
        ledger.exec(`SELECT * FROM printed${name === 'sqlite' ? '' : '.token'}`),
      ).rejects.toThrow();
      for (let i = 0; i < 2; i += 1) await ledger.exec(printed.stdout);
      await expect(ledger.exec('DELETE FROM orders')).rejects.toThrow('no token');
      await ledger.fenced("it's:1", 'DELETE FROM orders');
      expect((await fence('report')).stdout).toContain("orders  enforce  needs the token of it's:{id}");
      expect(await fence('report', '--sql')).toMatchObject({ code: 64 });
      await ledger.exec('DROP TABLE orders');
      await ledger.close();
    },
  );

  it.skipIf(!have)(
    'audits a table, reports its unfenced writes, enforces the guard and removes it',
    async () => {
      const ledger = await make();
      const fence = (action: string, ...args: string[]) =>
        bench.run('fence', action, '--db', ledger.address, ...args);
      await ledger.exec('CREATE TABLE invoices (id INTEGER PRIMARY KEY, paid INTEGER)');
      expect(await fence('report')).toMatchObject({ code: 0, stdout: 'No table has a guard.\n' });
      const audit = await fence('install', '--table', 'invoices', '--audit', '--resource', 'invoice:{id}');
      expect(audit, audit.stderr).toMatchObject({
        code: 0,
        stdout: expect.stringContaining('lets them pass'),
      });
      await ledger.exec('INSERT INTO invoices VALUES (1, 0)');
      await ledger.exec('UPDATE invoices SET paid = 1 WHERE id = 1');
      const { stdout } = await fence('report');
      expect(stdout).toContain(`${ledger.table}  audit  needs the token of invoice:{id}`);
      expect(stdout).toContain(`${ledger.table}  UPDATE  1 time  no token`);
      if (name === 'postgres')
        expect(stdout).toMatch(/by nightly-job as postgres\n +UPDATE invoices SET paid = \? WHERE id = \?\n/);
      else expect(stdout).toMatch(/row 1\n +UPDATE paid\n/);
      const data = JSON.parse((await fence('report', '--json')).stdout);
      expect(data).toMatchObject({
        guards: [{ table: ledger.table, mode: 'audit', resource: 'invoice:{id}' }],
        unfenced: [{ count: 1 }, { count: 1 }],
      });
      expect(await fence('install', '--table', 'invoices', '--enforce')).toMatchObject({ code: 0 });
      await expect(ledger.exec('UPDATE invoices SET paid = 2')).rejects.toThrow(/To fix it/);
      expect(await fence('remove', '--table', 'invoices')).toMatchObject({ code: 0 });
      await ledger.exec('UPDATE invoices SET paid = 2');
      expect((await fence('report')).stdout).toBe('No table has a guard.\n');
      expect(await fence('install', '--table', 'nothing', '--audit')).toMatchObject({
        code: 64,
        stderr: expect.stringContaining('There is no table nothing'),
      });
      await ledger.exec('CREATE TABLE "Receipt" (id int)');
      if (ledger.address === database.url) {
        const { stderr } = await fence('install', '--table', 'Receipt', '--audit');
        expect(stderr).toContain('double quotes');
        expect(await fence('install', '--table', '"Receipt"', '--audit', '--sql')).toMatchObject({ code: 0 });
      }
      await ledger.close();
    },
  );
});

describe('pawl fence clean', () => {
  it("doesn't claim that the fence accepts lower tokens after a second cleanup", async () => {
    const path = bench.path('cleaned-twice.db');
    using db = new DatabaseSync(path);
    sqliteFence(db).raise('invoice:1', 7n);
    await bench.run('migrate');
    expect((await bench.run('fence', 'clean', '--db', path)).stdout).toContain('of 1 resource');
    const { stdout } = await bench.run('fence', 'clean', '--db', path);
    expect(stdout).toContain('of 0 resources');
    expect(stdout).not.toContain('below 1 ');
    const json = await bench.run('fence', 'clean', '--db', path, '--json');
    expect(JSON.parse(json.stdout)).toEqual({ removed: 0, below: '8' });
  });

  it('L1: the fence still accepts the next holder after cleaning against the wrong lock store', async () => {
    const wrong = await sqliteEngine({ path: bench.db });
    await wrong.raiseVersion(1_000_000n);
    await wrong.close();
    const path = bench.path('ledger.db');
    using db = new DatabaseSync(path, { timeout: 5000 });
    sqliteFence(db).raise('invoice:1', 7n);
    const clean = await bench.run('fence', 'clean', '--db', path, '--json');
    expect(JSON.parse(clean.stdout)).toEqual({ removed: 1, below: '8' });
    expect(() => sqliteFence(db).raise('invoice:1', 6n)).toThrow(/refused token/);
    sqliteFence(db).raise('invoice:1', 8n);
  });

  it("L1: the fence still accepts the current holder if --locks names a store that doesn't exist", async () => {
    const path = bench.path('ledger.db');
    using db = new DatabaseSync(path, { timeout: 5000 });
    sqliteFence(db).raise('leader', 7n);
    for (const _ of [1, 2]) {
      const clean = await bench.run('fence', 'clean', '--db', path, '--locks', bench.path('mistyped.db'));
      expect(clean).toMatchObject({ code: 0, stdout: expect.stringContaining('there is no store') });
    }
    sqliteFence(db).raise('leader', 7n);
  });

  it('S7: removes entries older than every held lock, and still rejects their stale tokens', async () => {
    const engine = await sqliteEngine({ path: bench.db });
    const pawl = open(engine);
    const path = bench.path('ledger.db');
    const db = new DatabaseSync(path, { timeout: 5000 });
    const { token } = await pawl.withLock('invoice:1', async (lease) => {
      await lease.transaction(db, () => {});
      return lease;
    });
    const held = await pawl.acquire('invoice:2');
    await held.transaction(db, () => {});
    const clean = await bench.run('fence', 'clean', '--db', path, '--json');
    expect(clean, clean.stderr).toMatchObject({ code: 0 });
    expect(JSON.parse(clean.stdout)).toEqual({ removed: 1, below: held.token.toString() });
    await held.transaction(db, () => {});
    expect(() => sqliteFence(db).raise('invoice:1', token)).toThrow(/"invoice:1" refused token/);
    db.close();
    await pawl.close();
    await engine.close();
  });
});

describe('pawl fence', () => {
  it('clean fails if no lock store is given', async () => {
    const noStore = { PAWL_DB: undefined, PAWL_SERVER: undefined };
    const { code, stderr } = await bench.start(['fence', 'clean', '--db', bench.path('x.db')], noStore).ended;
    expect([code, stderr]).toEqual([64, expect.stringContaining('--locks is missing')]);
  });

  it.each([
    [['watch', '--db', 'x.db'], /no action "watch"\. The actions are: install, report, remove, clean/],
    [['install', '--db', 'x.db', '--audit'], /--table is missing/],
    [['install', '--db', 'x.db', '--table', 't'], /either --audit/],
    [['install', '--db', 'x.db', '--table', 't', '--audit', '--enforce'], /either --audit/],
    [['report', '--db', 'x.db', '--table', 't'], /fence report does not use --table/],
    [['clean', '--db', 'x.db', '--table', 't'], /fence clean does not use --table/],
    [['report'], /--db is missing/],
    [['report', '--db', 'oracle://root:secret@db/x'], /postgres:\/\//],
  ])('rejects %j', async (args, message) => {
    const result = await bench.run('fence', ...args);
    expect(result).toMatchObject({ code: 64, stderr: expect.stringMatching(message) });
    expect(result.stderr).not.toContain('secret');
  });

  it('fails on a missing database file instead of creating it', async () => {
    const path = bench.path('missing.db');
    expect(await bench.run('fence', 'report', '--db', path)).toMatchObject({
      code: 69,
      stderr: expect.stringContaining('there is no such file'),
    });
  });

  it('exits with 69 if the database is unreachable or the file is not a database', async () => {
    const away = await bench.run('fence', 'report', '--db', 'postgres://postgres@127.0.0.1:1/x');
    expect(away).toMatchObject({ code: 69, stderr: expect.stringContaining('ECONNREFUSED') });
    const none = await bench.run('fence', 'report', '--db', new URL(import.meta.url).pathname);
    expect(none, none.stderr).toMatchObject({ code: 69 });
  });
});
