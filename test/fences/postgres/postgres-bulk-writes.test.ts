import { describe, expect, it } from 'vitest';
import { postgresFence } from '../../../src/fences/postgres/index.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { restore } from '../../releases/saved.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { emptyPostgres } from '../guarded-databases.ts';
import { guardWarnings, REFUSED, withInvoices, withSavedInvoices } from '../real-tables.ts';
import { newRole, WRITER_GRANTS } from './postgres-roles.ts';

const UPDATE = 'UPDATE invoice SET total = total + 1';
const BYPASS = 'SET LOCAL pawl.bypass_guards';
const honour = (resource: string, token = 7) => `CALL pawl_fence.honour('${resource}', ${token})`;

/** Runs the statements in one transaction, and counts the calls of the guard's function. The pool has one connection. */
async function callsOfGuard({ sql }, ...texts: string[]): Promise<number> {
  const count = async () =>
    Number(
      (await sql("SELECT pg_stat_get_xact_function_calls('pawl_fence.guard'::regproc) AS calls"))[0].calls,
    );
  await sql('BEGIN', "SET LOCAL track_functions = 'pl'");
  const before = await count();
  await sql(...texts);
  const after = await count();
  await sql('COMMIT');
  return after - before;
}

/** Runs the statements in one transaction, of which only the last must fail. */
async function expectRejected({ sql }, why, ...texts: string[]): Promise<void> {
  await sql('BEGIN', ...texts.slice(0, -1));
  await expect(sql(texts.at(-1))).rejects.toThrow(why);
  await sql('ROLLBACK');
}

async function withPartitions() {
  const invoices = await withInvoices(emptyPostgres);
  await invoices.sql(
    'CREATE TABLE event (year int) PARTITION BY LIST (year)',
    'CREATE TABLE event_1 PARTITION OF event FOR VALUES IN (1)',
    'CREATE TABLE archive () INHERITS (invoice)',
    'INSERT INTO event VALUES (1), (1), (1); INSERT INTO archive (id) VALUES (8), (9)',
  );
  for (const table of ['event', 'invoice']) await invoices.guard({ table, resource: 'ledger' });
  return invoices;
}

describe.skipIf(!havePostgres())('a Postgres guard whose resources name no column', () => {
  it.each([
    { mode: 'enforce' },
    { mode: 'enforce', resource: ["it's \\ é?", 'ledger'] },
    { mode: 'audit', resource: 'ledger' },
  ])('checks a fenced statement once, with %j', async (options) => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.guard(options);
    const insert = 'INSERT INTO invoice (total) SELECT generate_series(1, 50)';
    for (const text of [insert, UPDATE, 'DELETE FROM invoice WHERE id > 2'])
      expect(await callsOfGuard(invoices, honour('ledger'), text), text).toBe(1);
    expect(await callsOfGuard(invoices, `${BYPASS} = on`, UPDATE)).toBe(0);
    expect((await invoices.guards.guardReport(invoices.db)).unfenced).toEqual([]);
  });

  it('checks a statement once for partitions and tables that inherit', async () => {
    const invoices = await withPartitions();
    for (const text of ['UPDATE event SET year = 1', 'UPDATE event_1 SET year = 1', UPDATE])
      expect(await callsOfGuard(invoices, honour('ledger'), text), text).toBe(1);
  });

  it('S7: rejects unfenced rows of a partition that was added later, and of a table that inherits', async () => {
    const invoices = await withPartitions();
    await invoices.sql('CREATE TABLE event_2 PARTITION OF event FOR VALUES IN (2)');
    for (const text of [
      'INSERT INTO event_2 VALUES (2)',
      'UPDATE archive SET total = 1',
      'DELETE FROM event_1',
    ]) {
      await expectRejected(invoices, 'no token', text);
      await expectRejected(invoices, 'another resource', honour('other'), text);
      await invoices.as('ledger', text);
    }
  });

  it('S7: forgets a check when its transaction ends, even if the settings are kept for the session', async () => {
    const invoices = await withPartitions();
    const keep = (name) =>
      `SELECT set_config('pawl_fence.${name}', current_setting('pawl_fence.${name}'), false)`;
    // No statement trigger runs for `archive`, so only the remembered check could let these rows through.
    for (const text of [UPDATE, 'UPDATE archive SET total = 1']) {
      await invoices.sql('BEGIN', honour('ledger'), UPDATE, keep('tokens'), keep('passed'), 'COMMIT');
      await expectRejected(invoices, 'no token', text);
    }
  });

  it('S7: forgets a check that was rolled back, and rejects the token after a later holder has come', async () => {
    const invoices = await withPartitions();
    const next = await newRole(invoices, 'next', ...WRITER_GRANTS);
    for (const [token, text] of [
      [7, UPDATE],
      [9, 'UPDATE archive SET total = 1'],
    ]) {
      await invoices.sql('BEGIN', 'SAVEPOINT part', honour('ledger', token), UPDATE);
      const [{ tokens }] = await invoices.sql("SELECT current_setting('pawl_fence.tokens') AS tokens");
      await invoices.sql('ROLLBACK TO part');
      await postgresFence().raise(next, 'ledger', BigInt(token + 1));
      await invoices.sql(`SET LOCAL pawl_fence.tokens = '${tokens}'`);
      await expect(invoices.sql(text)).rejects.toThrow('stale token');
      await invoices.sql('ROLLBACK');
    }
  });

  it('S7: checks again after the tokens of the transaction, or the stored token, have changed', async () => {
    const invoices = await withPartitions();
    const passed = [honour('ledger'), UPDATE];
    for (const text of [UPDATE, 'UPDATE archive SET total = 1'])
      await expectRejected(invoices, 'no token', ...passed, "SET LOCAL pawl_fence.tokens = ''", text);
    const raise = "UPDATE pawl_fence.token SET token = 8 WHERE resource = 'ledger'";
    await expectRejected(invoices, 'stale token', ...passed, raise, UPDATE);
  });

  it('S7: remembers nothing from a statement that bypassed it', async () => {
    const invoices = await withPartitions();
    const switchOn = `${UPDATE} WHERE set_config('pawl.bypass_guards', 'on', true) = 'on'`;
    for (const bypassed of [[`${BYPASS} = on`, UPDATE], [switchOn]])
      for (const text of [UPDATE, 'UPDATE archive SET total = 1'])
        await expectRejected(
          invoices,
          'another resource',
          honour('other'),
          ...bypassed,
          `${BYPASS} = off`,
          text,
        );
  });

  it.each([
    [undefined, 'b'],
    ['a', 'b'],
    [['a', 'b'], 'a or b'],
    [['a', 'b'], 'ab'],
  ])('S7: a check for %j does not count for a guard for %j', async (first, second) => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.sql('CREATE TABLE lead () INHERITS (customer)');
    await invoices.guard({ resource: first });
    await invoices.guard({ table: 'customer', resource: second });
    for (const table of ['customer', 'lead']) {
      const insert = `INSERT INTO ${table} VALUES (3)`;
      for (const texts of [
        [UPDATE, insert],
        [`WITH changed AS (${UPDATE}) ${insert}`],
        [`WITH added AS (${insert}) ${UPDATE}`],
      ])
        await expectRejected(invoices, 'public.customer is fenced', honour('a'), ...texts);
    }
  });

  it('S7: a check in one fence does not count for a guard of another', async () => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.guard({ resource: 'a' });
    await invoices.guard({ table: 'customer', resource: 'a', schema: 'second' });
    await expectRejected(invoices, 'no token', honour('a'), UPDATE, 'INSERT INTO customer VALUES (3)');
  });

  it('S7: rejects unfenced writers while fenced ones write at the same time', async () => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.guard({ resource: 'ledger' });
    const pool = await newRole(invoices, 'writer', ...WRITER_GRANTS, 'GRANT ALL ON invoice');
    const [fence, text] = [postgresFence(), `${UPDATE} WHERE id = 1`];
    const write = (resource) => fence.transaction(pool, resource, 7n, (tx) => tx.query(text));
    await Promise.all(
      Array.from({ length: 10 }, () => [
        write('ledger'),
        expect(write('other')).rejects.toThrow(REFUSED),
        expect(pool.query(text)).rejects.toThrow(REFUSED),
      ]).flat(),
    );
    expect(await invoices.totals()).toEqual([10, 0]);
  });

  it("accepts another lock holder's statements that write no guarded row", async () => {
    const { guard, as, forms, guards, db } = await withInvoices(emptyPostgres);
    for (const mode of ['enforce', 'audit']) {
      await guard({ mode, resource: 'ledger', allowInsert: true });
      await as('other', `${UPDATE} WHERE id = 99`);
      await as('other', `INSERT INTO invoice (number) VALUES ('${mode}') ${forms.upsert}`);
    }
    expect((await guards.guardReport(db)).unfenced).toEqual([]);
  });

  it.each([undefined, 'other'])(
    'an audit records both operations of an upsert with the token of %s',
    async (resource) => {
      const { guard, sql, as, forms, guards, db } = await withInvoices(emptyPostgres);
      await guard({ mode: 'audit', resource: 'ledger' });
      const upsert = `INSERT INTO invoice (number) VALUES ('A'), ('B'), ('C'), ('D') ${forms.upsert}`;
      await (resource === undefined ? sql(upsert) : as(resource, upsert));
      const { unfenced } = await guards.guardReport(db);
      expect(unfenced.map(({ operation, count }) => `${operation} ${count}`)).toEqual([
        'INSERT 1',
        'UPDATE 1',
      ]);
    },
  );

  it.each([
    ['set_config', 'before'],
    ['set_config', 'after'],
    ['current_setting(text, boolean)', 'before'],
    ['txid_current', 'before'],
  ])('U1: works for a writer from whom %s was revoked %s the installation', async (name, when) => {
    const invoices = await withInvoices(emptyPostgres);
    const revoke = `REVOKE EXECUTE ON FUNCTION ${name} FROM PUBLIC`;
    if (when === 'before') await invoices.sql(revoke);
    await invoices.guard({ mode: 'audit', resource: 'ledger' });
    await invoices.guard({ table: 'customer' });
    if (when === 'after') await invoices.sql(revoke);
    const writer = await newRole(invoices, 'writer', 'GRANT ALL ON invoice, customer');
    await writer.query(UPDATE);
    await expect(writer.query('INSERT INTO customer VALUES (3)')).rejects.toThrow(REFUSED);
    await writer.query(`BEGIN; ${BYPASS} = on; INSERT INTO customer VALUES (3); COMMIT`);
    expect((await invoices.guards.guardReport(invoices.db)).unfenced).toMatchObject([{ count: 1 }]);
  });

  it("U2: checks each row in a fence of 0.3.0 until the fence's owner has migrated it", async () => {
    const invoices = await withInvoices(emptyPostgres);
    const { db, guards } = invoices;
    const warnings = guardWarnings();
    await restore('fence', '0.3.0', { kind: 'postgres', address: invoices.address });
    const owner = await newRole(invoices, 'owner', ...WRITER_GRANTS, 'ALTER TABLE invoice OWNER');
    const install = () =>
      guards.installGuard(owner, { table: 'invoice', mode: 'enforce', resource: ['a', 'b'] });
    await install();
    expect(await callsOfGuard(invoices, honour('a'), UPDATE)).toBe(2);
    await invoices.as('other', `${UPDATE} WHERE id = 99`);
    await guards.guardReport(db);
    await postgresFence().migrate(db);
    await install();
    expect(await callsOfGuard(invoices, honour('a'), UPDATE)).toBe(1);
    expect(warnings).toEqual([]);
  });

  it('U2: stays correct after 0.3.0 has recreated the functions of the fence', async () => {
    const invoices = await withSavedInvoices(emptyPostgres, 'recreated-fence', '0.3.0', 'postgres');
    await invoices.as('ledger', UPDATE);
    await invoices.sql(`${UPDATE} WHERE id = 99`);
    await expectRejected(invoices, 'no token', UPDATE);
    await expectRejected(invoices, 'another resource', honour('other'), UPDATE);
  });

  it('U3: the previous release reports a guard on partitions, and removes all its triggers', async () => {
    const { guards, sql, db, forms } = await withPartitions();
    const previous = await PREVIOUS.load('pawl/fences/postgres');
    expect(await previous.guardReport(db)).toEqual(await guards.guardReport(db));
    for (const table of ['event', 'invoice']) await previous.removeGuard(db, { table });
    expect(await sql(forms.triggers)).toEqual([]);
  });

  it('is reported as gone if only its row trigger is disabled', async () => {
    const { guard, sql, guards, db } = await withInvoices(emptyPostgres);
    const warnings = guardWarnings();
    await sql('CREATE TABLE half_guarded (id int)');
    await guard({ table: 'half_guarded' });
    await sql('ALTER TABLE half_guarded DISABLE TRIGGER zzz_pawl_guard');
    await guards.guardReport(db);
    expect(warnings).toEqual([expect.stringContaining('public.half_guarded is gone')]);
  });
});
