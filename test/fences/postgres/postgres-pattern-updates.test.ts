import { describe, expect, it } from 'vitest';
import { postgresFence } from '../../../src/fences/postgres/index.ts';
import { restore } from '../../releases/saved.ts';
import { serverHas } from '../../support/servers/pinned-build.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { emptyPostgres } from '../guarded-databases.ts';
import { REFUSED, withInvoices, withSavedInvoices } from '../real-tables.ts';
import { newRole, WRITER_GRANTS } from './postgres-roles.ts';

const UPDATE = 'UPDATE invoice SET total = total + 1';
const GUARD = { table: 'invoice', mode: 'enforce', resource: 'customer:{customer}' };

/** Counts how often the guard looks up a token while both invoices are updated. The pool has one connection. */
async function tokenLookups({ sql }): Promise<number> {
  const text = "SELECT idx_scan FROM pg_stat_xact_all_tables WHERE relid = 'pawl_fence.token'::regclass";
  const [before] = await sql('BEGIN', "CALL pawl_fence.honour('customer:1', 7)", text);
  const [after] = await sql(UPDATE, text);
  await sql('COMMIT');
  return after.idx_scan - before.idx_scan;
}

describe.skipIf(!havePostgres())('an update under a Postgres guard with a pattern', () => {
  it('checks each row once if its resource name is unchanged', async () => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.guard(GUARD);
    expect(await tokenLookups(invoices)).toBe(2);
  });

  it.each([
    ['int', '1', '2'],
    ['numeric', '1.0', '1.00'],
    ['float8', '0', '-0'],
    ['interval', '1 day', '24:00:00'],
    ['json', '[1]', '[ 1]'],
    ...(serverHas('ICU') ? [['text COLLATE any_case', 'a', 'A']] : []),
  ])('S7: needs both tokens to change a column of type %s from %s to %s', async (type, from, to) => {
    const { sql, guard, as } = await withInvoices(emptyPostgres);
    if (type.includes('any_case'))
      await sql(
        "CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
      );
    await sql(`ALTER TABLE invoice ADD code ${type} DEFAULT '${from}'`);
    await guard({ resource: 'code:{code}' });
    const [names, change] = [[`code:${from}`, `code:${to}`], `UPDATE invoice SET code = '${to}'`];
    await as(names[0], UPDATE);
    for (const name of names) await expect(as(name, change)).rejects.toThrow(REFUSED);
    await as(names, change);
  });

  it('S7: notices a change in any column of the name, including to NULL and after a rename', async () => {
    const { sql, guard, as } = await withInvoices(emptyPostgres);
    await sql("UPDATE invoice SET note = 'x'");
    await guard({ resource: '{customer}:{note}' });
    await sql('ALTER TABLE invoice RENAME note TO remark');
    await as('1:x', UPDATE);
    // The last change leaves the first row's name as it is, and only moves the second row.
    for (const change of ['customer = NULL', "remark = 'y'", 'remark = NULL', 'customer = id'])
      await expect(as('1:x', `UPDATE invoice SET ${change}`), change).rejects.toThrow(REFUSED);
  });

  it('S7: needs a token for the old row and for the new row, from any of several patterns', async () => {
    const { guard, as } = await withInvoices(emptyPostgres);
    await guard({ resource: ['note:{note}', GUARD.resource] });
    const move = "UPDATE invoice SET customer = 2, note = 'x'";
    await as('customer:1', UPDATE);
    await expect(as('customer:1', 'UPDATE invoice SET customer = 2')).rejects.toThrow(REFUSED);
    for (const name of ['customer:1', 'note:x']) await expect(as(name, move)).rejects.toThrow(REFUSED);
    await as(['customer:1', 'note:x'], move);
    await as('note:x', 'UPDATE invoice SET customer = 1');
  });

  it.each(['migrate', 'installGuard'])('U2: %s updates the guard of 0.4.0', async (call) => {
    const invoices = await withSavedInvoices(emptyPostgres, 'guards', '0.4.0', 'postgres');
    const { db, guard } = invoices;
    await invoices.as('customer:1', UPDATE);
    expect(await tokenLookups(invoices)).toBe(4);
    await (call === 'migrate' ? postgresFence().migrate(db) : guard({ table: 'customer' }));
    expect(await tokenLookups(invoices)).toBe(2);
    await expect(invoices.as('customer:1', 'UPDATE invoice SET customer = 2')).rejects.toThrow(REFUSED);
  });

  it("U2: a user who can't update the function of 0.4.0 still installs both kinds of guard", async () => {
    const invoices = await withInvoices(emptyPostgres);
    await restore('fence', '0.4.0', { kind: 'postgres', address: invoices.address });
    const owner = await newRole(invoices, 'owner', ...WRITER_GRANTS, 'ALTER TABLE invoice OWNER');
    await postgresFence().migrate(owner);
    await invoices.guards.installGuard(owner, GUARD);
    expect(await tokenLookups(invoices)).toBe(4);
    await invoices.guards.installGuard(owner, { ...GUARD, resource: 'customer:1' });
    expect(await tokenLookups(invoices)).toBe(2);
  });
});
