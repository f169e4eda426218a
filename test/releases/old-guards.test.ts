import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { mysqlFence } from '../../src/fences/mysql/index.ts';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { emptyMysql, emptyPostgres, emptySqlite, onManyConnections } from '../fences/guarded-databases.ts';
import { guardWarnings, REFUSED, withSavedInvoices } from '../fences/real-tables.ts';
import { PREVIOUS } from './release.ts';
import { RECIPES } from './saving/recipes.ts';
import { haveStore, startStore } from './test-stores.ts';

const UPDATE = 'UPDATE invoice SET total = total + 1';
const GUARDS = [
  { table: 'customer', mode: 'audit' },
  { table: 'invoice', mode: 'enforce', resource: 'customer:{customer}' },
  { table: 'ledger', mode: 'enforce', resource: 'ledger' },
];

/** Checks the three saved guards, and adds a customer without a token. */
async function expectGuarded({ sql, as, guards, db }, customer: number) {
  for (const [resource, text] of [
    ['customer:1', UPDATE],
    ['ledger', 'INSERT INTO ledger VALUES (1)'],
  ]) {
    await as(resource, text);
    await expect(as('customer:2', text)).rejects.toThrow('another resource');
    await expect(sql(text)).rejects.toThrow('no token');
  }
  await expect(as('customer:1', 'UPDATE invoice SET customer = 2')).rejects.toThrow(REFUSED);
  await sql(`INSERT INTO customer VALUES (${customer})`);
  const report = await guards.guardReport(db);
  // Postgres reports each table with its schema.
  const named = ({ table, ...rest }) => ({ ...rest, table: table.replace('public.', '') });
  expect(report.guards.map(named)).toEqual(
    expect.arrayContaining(GUARDS.map((each) => expect.objectContaining(each))),
  );
  // Customers 1 and 2 are older than the audit.
  expect(report.unfenced.reduce((sum, { count }) => sum + count, 0)).toBe(customer - 2);
}

describe.each(Object.entries(RECIPES.guards.in))('saved guards in %s', (kind, layouts) => {
  if (!haveStore(kind)) return it.skip('has no server', () => {});
  const isMysql = kind === 'mysql' || kind === 'mariadb';
  let server;
  beforeAll(async () => {
    if (isMysql) server = await startStore(kind);
  }, 180_000);
  afterAll(() => server?.[Symbol.asyncDispose]());
  // A process emits each warning only once, and the tables have the same names on each server.
  beforeEach(resetWarnings);
  const empty = { sqlite: emptySqlite, postgres: emptyPostgres }[kind] ?? (() => emptyMysql(server));
  const saved = (recipe, layout) => withSavedInvoices(empty, recipe, layout, kind);

  it.runIf(isMysql)('U3: an unchanged guard of the previous release keeps its triggers', async () => {
    const { db, run, guards } = await empty();
    const triggers = async () => (await run(db, 'SHOW TRIGGERS')).map(({ Trigger }) => Trigger).sort();
    const guard = { table: 'invoice', mode: 'enforce', resource: 'invoice:{id}' };
    await run(db, 'CREATE TABLE invoice (id INT PRIMARY KEY)');
    await (await PREVIOUS.load('pawl/fences/mysql')).installGuard(db, guard);
    const before = await triggers();
    await guards.installGuard(db, guard);
    expect(await triggers()).toEqual(before);
  });

  it.each(layouts)(
    'U2, S7: those of %s work beside a new guard, and can be reinstalled and removed',
    async (layout) => {
      const invoices = await saved('guards', layout);
      const { sql, guard, guards, db, forms, totals } = invoices;
      await expectGuarded(invoices, 4);
      await sql('CREATE TABLE other (id INT)');
      await guard({ table: 'other', resource: ['a', 'b'], allowInsert: true });
      await expectGuarded(invoices, 5);
      for (const options of GUARDS) await guard(options);
      await expectGuarded(invoices, 6);
      for (const { table } of [...GUARDS, { table: 'other' }]) await guards.removeGuard(db, { table });
      await sql(UPDATE);
      expect([await totals(), await sql(forms.triggers)]).toEqual([[4, 4], []]);
    },
  );

  it.runIf(kind === 'postgres')('U2: reinstalling a guard of 811f433 updates its message', async () => {
    const { sql, guard } = await saved('guards', '811f433');
    await expect(sql(UPDATE)).rejects.toThrow('fenced(tx, lease');
    await guard();
    await expect(sql(UPDATE)).rejects.toThrow('lease.transaction');
  });

  it.runIf(isMysql).for(['as it was saved', 'reinstalled', "reinstalled with the fence's old trigger"])(
    'U2: a guard accepts fenced writes beside one of 0.2.0, %s',
    async (how) => {
      const { sql, guard, address, totals } = await saved('replaced-guard', '0.2.0');
      const fenceTrigger = async () => (await sql("SHOW TRIGGERS LIKE 'pawl_fence'"))[0].Trigger;
      const [{ 'SQL Original Statement': old }] = await sql(`SHOW CREATE TRIGGER ${await fenceTrigger()}`);
      if (how.startsWith('reinstalled')) await guard();
      if (how.endsWith('old trigger')) await sql(`DROP TRIGGER ${await fenceTrigger()}`, old);
      const fence = mysqlFence();
      await onManyConnections(address, (connection) =>
        fence.transaction(connection, 'a', 7n, async (tx) => {
          for (const set of ['customer SET id = id', 'invoice SET total = total + 1', 'customer SET id = id'])
            await tx.query(`UPDATE ${set}`);
        }),
      );
      expect(await totals()).toEqual([34, 34]);
    },
  );

  it.runIf(isMysql)('U2: lease.fence does not warn of a guard that 0.2.0 has replaced', async () => {
    const { guard, sql, db } = await saved('replaced-guard', '0.2.0');
    const warnings = guardWarnings();
    await db.query('SET sql_safe_updates = 1');
    for (const change of [() => {}, guard]) {
      await change();
      const tx = await db.getConnection();
      await tx.beginTransaction();
      await mysqlFence().fenced(tx, 'a', 1n);
      await tx.rollback();
      tx.release();
    }
    expect(warnings).toEqual([]);
    await expect(sql('INSERT INTO ledger VALUES (1)')).rejects.toThrow(REFUSED);
  });

  it.runIf(isMysql)(
    'U2, S7: the report names a guard that 0.3.0 installed with HIGH_NOT_PRECEDENCE, and installing it again fixes it',
    async () => {
      const { sql, as, guard, guards, db } = await saved('high-not-precedence', '0.3.0');
      const warnings = guardWarnings();
      await guard({ table: 'customer' });
      await guards.guardReport(db);
      expect(warnings).toEqual([expect.stringMatching('ledger .*HIGH_NOT_PRECEDENCE.*install again')]);
      await guard({ table: 'ledger' });
      await as('a', 'INSERT INTO ledger VALUES (1)');
      await expect(sql('DELETE FROM ledger')).rejects.toThrow(REFUSED);
    },
  );
});

describe('SQLite guards of 4c317ed, whose tables have other names', () => {
  const saved = (layout = '4c317ed') => withSavedInvoices(emptySqlite, 'first-guards', layout, 'sqlite');

  it('U2, S7: keep a resource that contains the old name of a table', async () => {
    const { as, sql } = await saved();
    await as("it's pawl_fence_carried 1A", `${UPDATE} WHERE id = 1`);
    await expect(as('another', UPDATE)).rejects.toThrow('another resource');
    await expect(sql(UPDATE)).rejects.toThrow('no token');
  });

  it('U2: can be listed in a read-only database', async () => {
    const { sql, guards, db } = await saved();
    await sql('PRAGMA query_only = ON');
    expect(guards.guardReport(db)).toMatchObject({
      guards: [{}, {}],
      unfenced: [{ table: 'ledger', count: 1 }],
    });
  });

  it('U2: leave only the fence behind when they are removed', async () => {
    const { sql, guards, db } = await saved();
    for (const table of ['invoice', 'ledger']) guards.removeGuard(db, { table });
    expect(await sql("SELECT name FROM sqlite_schema WHERE name LIKE '%pawl%'")).toEqual([
      { name: 'pawl_fence' },
    ]);
  });

  it('U2: keep their records if e9f8702 has installed one of them again', async () => {
    const { guard, guards, db } = await saved('e9f8702');
    await guard({ table: 'ledger', mode: 'audit' });
    expect(guards.guardReport(db)).toMatchObject({ guards: [{}, {}], unfenced: [{ count: 3 }] });
  });

  it('U2: stay as they were if the upgrade fails', async () => {
    const { sql, guards, db } = await saved();
    const before = await sql('CREATE TABLE pawl_fence$unfenced (wrong INT)', 'SELECT sql FROM sqlite_schema');
    expect(() => guards.sqliteFence(db)).toThrow();
    expect(await sql('SELECT sql FROM sqlite_schema')).toEqual(before);
  });

  it('U4: are not confused with a table of the user', async () => {
    const { guards, db, run } = await emptySqlite();
    guards.sqliteFence(db, { table: 'pawl_fence_carried' });
    guards.sqliteFence(db);
    const objects = run(db, 'SELECT name FROM sqlite_schema ORDER BY name');
    expect(objects).toEqual([{ name: 'pawl_fence' }, { name: 'pawl_fence_carried' }]);
  });
});

it('U2: an SQLite guard of a newer format is rejected', async () => {
  const { sql, guard } = await withSavedInvoices(emptySqlite, 'guards', '0.9.10', 'sqlite');
  const [{ name, sql: text }] = await sql(
    `SELECT name, sql FROM sqlite_schema WHERE tbl_name = 'ledger' AND type = 'trigger'`,
  );
  await sql(`DROP TRIGGER ${name}`, text.replace('"format":2', '"format":3'));
  await expect(guard({ table: 'ledger' })).rejects.toThrow(/has format 3/);
});
