import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { fencedTransaction } from '../../src/fences/transaction.ts';
import { Bench } from '../cli/cli.ts';
import type { Layout } from '../releases/layouts.ts';
import { PREVIOUS } from '../releases/release.ts';
import { restore } from '../releases/saved.ts';
import type { Kind } from '../releases/stores.ts';
import { warningsOf } from '../support/warnings.ts';
import { invoiceColumns, invoiceTables } from './invoice-tables.ts';

export const REFUSED = /is fenced and refused/;
const UUID = '9f1c2a3b-4c5d-4e6f-8a9b-0c1d2e3f4a5b';
const DIGITS = UUID.replaceAll('-', '');

const SQL = {
  postgres: {
    upsert: 'ON CONFLICT (number) DO UPDATE SET total = 5',
    ignoring: (rest) => `INSERT ${rest} ON CONFLICT DO NOTHING`,
    bytes: ['bytea', `decode('${DIGITS}', 'hex')`],
    widen: 'ALTER TABLE invoice ALTER id TYPE bigint',
    row: 'Postgres',
    triggers: 'SELECT tgname FROM pg_trigger WHERE NOT tgisinternal',
  },
  mysql: {
    upsert: 'ON DUPLICATE KEY UPDATE total = 5',
    ignoring: (rest) => `INSERT IGNORE ${rest}`,
    bytes: ['BINARY(16)', `X'${DIGITS}'`],
    widen: 'ALTER TABLE invoice MODIFY id BIGINT AUTO_INCREMENT',
    row: 'MySQL, MariaDB',
    triggers: 'SHOW TRIGGERS',
  },
  sqlite: {
    upsert: 'ON CONFLICT (number) DO UPDATE SET total = 5',
    ignoring: (rest) => `INSERT OR IGNORE ${rest}`,
    bytes: ['BLOB', `X'${DIGITS}'`],
    widen: 'SELECT 1',
    row: 'SQLite',
    triggers: "SELECT name FROM sqlite_master WHERE type = 'trigger'",
  },
};

/** A database with the invoices 1 and 2 of customer 1, and customer 2 without one. */
export async function withInvoices(empty) {
  const invoices = withHelpers(await empty());
  await invoices.sql(...invoiceTables(invoices.dialect));
  return invoices;
}

/** The same tables and an empty `ledger`, with the guards of a recipe in `test/releases/saving/guards.ts`. */
export async function withSavedInvoices(empty, recipe: string, layout: Layout, kind: Kind) {
  const invoices = withHelpers(await empty());
  await restore(recipe, layout, { kind, address: invoices.address });
  return invoices;
}

function withHelpers({ db, run, guards, dialect, address }) {
  const sql = async (...texts: string[]) => {
    let rows;
    for (const text of texts) rows = await run(db, text);
    return rows;
  };
  const columns = invoiceColumns(dialect);
  const checksOf = (resources) => [resources].flat().map((resource) => ({ resource, bearer: 7n }));
  return {
    ...{ db, run, guards, dialect, address, sql, columns },
    ...{ forms: SQL[dialect] },
    guard: async (options = {}) => guards.installGuard(db, { table: 'invoice', mode: 'enforce', ...options }),
    as: (resources, text: string) => fencedTransaction(db, checksOf(resources), (tx) => run(tx, text)),
    totals: async () => (await sql('SELECT total FROM invoice ORDER BY number')).map(({ total }) => total),
  };
}

/** Collects the messages of `PAWL_GUARD_LIMITED` during a test. A process gets each message only once. */
export function guardWarnings(): string[] {
  return warningsOf('PAWL_GUARD_LIMITED');
}

/** The statements that the manual gives for a backfill: the one before it, and perhaps one after it. */
function documentedBypass(row: string): string[] {
  const page = readFileSync(new URL('../../docs/reference/guards.md', import.meta.url), 'utf8');
  const line = page.split('\n').find((each) => each.startsWith(`| ${row} |`) && each.includes('bypass'));
  return [...line.matchAll(/`([^`]+)`/g)].map(([, text]) => text);
}

let rebuilt = 0;

/** What a guard promises in every database. @param empty makes an empty database */
export function guardsFitRealTables(empty, bench = new Bench()): void {
  const rowOrJob = { resource: ['invoice:{id}', 'nightly'] };
  const command = (address, ...args) => bench.run('fence', ...args, '--db', address);

  it('S7: accepts the token of any listed resource, and rejects all others', async () => {
    const { guard, as, sql, totals, guards, db } = await withInvoices(empty);
    await guard(rowOrJob);
    await as('nightly', 'UPDATE invoice SET total = 1');
    await as('invoice:1', 'UPDATE invoice SET total = 2 WHERE id = 1');
    await expect(as('invoice:1', 'UPDATE invoice SET total = 3')).rejects.toThrow('another resource');
    await expect(as('other', 'DELETE FROM invoice')).rejects.toThrow('another resource');
    await expect(sql('DELETE FROM invoice')).rejects.toThrow('no token');
    expect(await totals()).toEqual([2, 1]);
    expect((await guards.guardReport(db)).guards).toMatchObject([rowOrJob]);
    await guard({ resource: ['nightly'] });
    expect((await guards.guardReport(db)).guards).toMatchObject([{ resource: 'nightly' }]);
    for (const wrong of [
      { resource: [] },
      { resource: ['a', 7] },
      { resource: ['a', '{nothing}'] },
      { allowInsert: 'no' },
    ])
      await expect(guard(wrong)).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
  });

  it('S7: requires both tokens to change a key, and derives no resource from NULL', async () => {
    const { guard, as } = await withInvoices(empty);
    await guard({ resource: ['invoice:{id}', 'note:{note}'], allowInsert: true });
    const move = 'UPDATE invoice SET id = 9 WHERE id = 1';
    for (const resource of ['invoice:1', 'invoice:9', 'note:'])
      await expect(as(resource, move)).rejects.toThrow(REFUSED);
    await as(['invoice:1', 'invoice:9'], move);
  });

  it('S7: allowInsert accepts unfenced new rows, but not an upsert or REPLACE of an existing row (docs/fences.md)', async () => {
    const { guard, sql, as, forms, totals, dialect } = await withInvoices(empty);
    const insert = (number) => `INSERT INTO invoice (number) VALUES ('${number}')`;
    const replaces = [
      "REPLACE INTO invoice (number) VALUES ('A')",
      "REPLACE INTO invoice (id, number) VALUES (1, 'Z')",
    ];
    await guard(rowOrJob);
    await expect(sql(insert('C'))).rejects.toThrow('--allow-insert');
    await expect(as('invoice:new', insert('C'))).rejects.toThrow('--allow-insert');
    for (const [number, options] of Object.entries({ C: rowOrJob, D: { resource: 'nightly' }, E: {} })) {
      await guard({ ...options, allowInsert: true });
      await sql(insert(number));
      for (const text of [`${insert('A')} ${forms.upsert}`, ...(dialect === 'postgres' ? [] : replaces)]) {
        await expect(sql(text), text).rejects.toThrow('no token');
      }
    }
    expect(await totals()).toEqual([0, 0, 0, 0, 0]);
  });

  it("S7: accepts the holder's upsert, and unfenced statements that change no row", async () => {
    const { guard, sql, as, forms, totals } = await withInvoices(empty);
    for (const options of [{}, { resource: 'invoice:{id}' }]) {
      await guard(options);
      await as('invoice:1', `INSERT INTO invoice (number) VALUES ('A') ${forms.upsert}`);
      await sql(
        'UPDATE invoice SET total = 9 WHERE id = 99',
        'DELETE FROM customer WHERE id = 2',
        forms.ignoring("INTO invoice (number) VALUES ('B')"),
      );
    }
    await expect(
      as('invoice:1', `INSERT INTO invoice (number) VALUES ('B') ${forms.upsert}`),
    ).rejects.toThrow(REFUSED);
    await as('invoice:50', "INSERT INTO invoice (id, number) VALUES (50, 'C')");
    expect(await totals()).toEqual([5, 0, 0]);
  });

  it('S7: the documented bypass allows a backfill, but no later unfenced write (docs/reference/guards.md)', async () => {
    const { guard, sql, forms, totals, guards, db } = await withInvoices(empty);
    const [bypass, ...after] = documentedBypass(forms.row);
    for (const mode of ['audit', 'enforce']) {
      await guard({ ...rowOrJob, mode });
      await sql('BEGIN', bypass, 'UPDATE invoice SET total = total + 1', 'COMMIT', ...after);
    }
    await expect(sql('UPDATE invoice SET total = 9')).rejects.toThrow('no token');
    expect(await totals()).toEqual([2, 2]);
    expect((await guards.guardReport(db)).unfenced).toEqual([]);
  });

  it('S7: formats a binary ID as a UUID in the resource name, but never hex-encodes a number', async () => {
    const { guard, sql, as, forms } = await withInvoices(empty);
    const [type, value] = forms.bytes;
    await sql(`CREATE TABLE doc (id ${type} PRIMARY KEY, total INT)`, `INSERT INTO doc VALUES (${value}, 0)`);
    await guard({ table: 'doc', resource: 'doc:{id}' });
    await as(`doc:${UUID}`, 'UPDATE doc SET total = 1');
    await expect(as('doc:1', 'UPDATE doc SET total = 2')).rejects.toThrow('another resource');
    await guard({ resource: 'invoice:{id}' });
    await expect(as('invoice:31', 'DELETE FROM invoice WHERE id = 1')).rejects.toThrow('another resource');
  });

  it.each(['audit', 'enforce'])(
    'with %s, a migration can widen the id, and add and drop columns',
    async (mode) => {
      const { guard, sql, as, forms, totals } = await withInvoices(empty);
      await guard({ ...rowOrJob, mode });
      await sql(
        forms.widen,
        'ALTER TABLE invoice DROP COLUMN note',
        'ALTER TABLE invoice ADD COLUMN later INT',
      );
      await as('invoice:1', 'UPDATE invoice SET total = 1 WHERE id = 1');
      const late = as('invoice:1', 'UPDATE invoice SET total = 2 WHERE id = 2');
      await (mode === 'audit' ? late : expect(late).rejects.toThrow(REFUSED));
      expect(await totals()).toEqual([1, mode === 'audit' ? 2 : 0]);
    },
  );

  it('audit mode lets writes succeed after its column was renamed or dropped, and the report says to reinstall', async () => {
    const { guard, sql, as, totals, address } = await withInvoices(empty);
    await guard({ mode: 'audit', resource: 'note:{note}' });
    for (const change of ['RENAME COLUMN note TO memo', 'RENAME COLUMN memo TO note', 'DROP COLUMN note']) {
      await sql(`ALTER TABLE invoice ${change}`, 'UPDATE invoice SET total = total + 1');
      await as('note:a', 'UPDATE invoice SET total = total + 1');
    }
    expect(await totals()).toEqual([6, 6]);
    expect((await command(address, 'report')).stdout).toMatch(/names the column note.*install again/s);
  });

  it('S7: a guard follows a renamed column, or on MySQL rejects the write and explains why', async () => {
    const { guard, sql, as, dialect } = await withInvoices(empty);
    await guard(rowOrJob);
    await sql('ALTER TABLE invoice RENAME COLUMN id TO invoice_id');
    const write = (id) => as('invoice:1', `UPDATE invoice SET total = 1 WHERE invoice_id = ${id}`);
    await (dialect === 'mysql' ? expect(write(1)).rejects.toThrow('pawl fence report') : write(1));
    await expect(write(2)).rejects.toThrow(REFUSED);
    await as('nightly', 'UPDATE invoice SET total = 2');
  });

  it('the report and the first fenced write both warn if a table rebuild has dropped a guard (docs/reference/guards.md)', async () => {
    const { guard, sql, as, address, guards, db, columns } = await withInvoices(empty);
    const table = `rebuilt_${process.pid}_${++rebuilt}`;
    const warnings = guardWarnings();
    for (const each of [table, 'gone']) {
      await sql(`CREATE TABLE ${each} (${columns})`);
      await guard({ table: each });
    }
    await sql(
      `CREATE TABLE fresh (${columns})`,
      `DROP TABLE ${table}`,
      `ALTER TABLE fresh RENAME TO ${table}`,
      'DROP TABLE gone',
    );
    await guard();
    await guards.removeGuard(db, { table: 'invoice' });
    await as('a', 'SELECT 1');
    expect(warnings).toEqual([expect.stringContaining(`${table} is gone`)]);
    expect((await command(address, 'report')).stdout).toContain(`${table} is gone`);
    await guard({ table });
    expect((await command(address, 'report')).stdout).not.toContain('is gone');
    await sql(`ALTER TABLE ${table} RENAME TO former`, `CREATE TABLE ${table} (id INT)`);
    expect((await command(address, 'report', '--json')).stderr).toContain(`${table} is gone`);
    await guard({ table });
    await expect(sql(`INSERT INTO ${table} VALUES (1)`)).rejects.toThrow(REFUSED);
    await guards.removeGuard(db, { table });
    expect((await command(address, 'report')).stdout).not.toContain('is gone');
  });

  it('pawl fence install accepts several resources, names the guard that it replaces, and prints runnable SQL', async () => {
    const { sql, as, address } = await withInvoices(empty);
    const install = (...args) => command(address, 'install', '--table', 'invoice', ...args);
    expect((await install('--audit', '--resource', 'first')).stdout).not.toContain('replaces');
    const flags = ['--enforce', '--allow-insert', '--resource', 'why?:{id}', '--resource', "it's $guard$"];
    const { statements, ...data } = JSON.parse((await install(...flags, '--sql', '--json')).stdout);
    expect(data).toMatchObject({ resource: ['why?:{id}', "it's $guard$"], allowInsert: true });
    await sql(...statements, ...statements, "INSERT INTO invoice (number) VALUES ('C')");
    await as('why?:1', 'DELETE FROM invoice WHERE id = 1');
    await expect(sql('DELETE FROM invoice')).rejects.toThrow('no token');
    expect((await install('--audit')).stdout).toMatch(
      /replaces the guard: \S*invoice {2}enforce {2}needs the token of why\?:\{id\} or it's \$guard\$, except for inserts/,
    );
  });

  it('pawl fence install lists the options that a new guard drops', async () => {
    const { guard, address } = await withInvoices(empty);
    const install = (...args) => command(address, 'install', '--table', 'invoice', '--audit', ...args);
    await guard({ resource: ['invoice:{id}', "it's"], allowInsert: true });
    const [first, second] = [
      ['--resource', 'invoice:{id}'],
      ['--resource', "it's"],
    ];
    expect((await install(...second, ...first, '--allow-insert')).stdout).not.toContain('drops');
    expect((await install('--sql')).stdout).toMatch(/^-- +--resource .* --allow-insert$/m);
    expect((await install(...first)).stdout).toContain("add:\n  --resource 'it'\\''s' --allow-insert\n");
    expect((await install('--json')).stderr).toContain("add:\n  --resource 'invoice:{id}'\n");
  });

  it.each([
    ['any resource', {}],
    ['a fixed resource', { resource: 'nightly' }],
    ['a pattern', { ...rowOrJob, allowInsert: true }],
  ])(
    'U3: the previous release writes through a guard for %s, and reports, reinstalls and removes it',
    async (_, options) => {
      const { guard, sql, as, db, run, dialect, guards, totals, forms } = await withInvoices(empty);
      const [previous, warnings] = [await PREVIOUS.load(`pawl/fences/${dialect}`), guardWarnings()];
      const text = 'UPDATE invoice SET total = total + 1';
      const write = async (resource) =>
        dialect === 'sqlite'
          ? previous.sqliteFence(db).transaction(resource, 7n, () => run(db, text))
          : previous[`${dialect}Fence`]().transaction(db, resource, 7n, (tx) => run(tx, text));
      const expectGuarded = async () => {
        await write('nightly');
        await as('nightly', text);
        await expect(sql(text)).rejects.toThrow('no token');
        await sql(`${text} WHERE id = 99`);
        const report = await previous.guardReport(db);
        expect(report.guards).toMatchObject([{ mode: 'enforce', ...options }]);
        expect(await guards.guardReport(db)).toEqual(report);
      };
      await guard(options);
      await expectGuarded();
      await previous.installGuard(db, { table: 'invoice', mode: 'enforce', ...options });
      await expectGuarded();
      await guard({ ...options, mode: 'audit' });
      await sql(text);
      expect((await previous.guardReport(db)).unfenced).toMatchObject([{ operation: 'UPDATE' }]);
      await guard(options);
      await previous.installGuard(db, { table: 'invoice', mode: 'enforce', resource: 'other' });
      await expect(write('nightly')).rejects.toThrow('another resource');
      await guard(options);
      await expectGuarded();
      await previous.removeGuard(db, { table: 'invoice' });
      await sql(text);
      expect(await totals()).toEqual([8, 8]);
      expect(await sql(forms.triggers)).toEqual([]);
      expect(await guards.guardReport(db)).toEqual({ guards: [], unfenced: [] });
      expect(warnings).toEqual([]);
    },
  );
}
