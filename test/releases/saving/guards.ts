import { invoiceTables } from '../../fences/invoice-tables.ts';
import { engineOf } from '../stores.ts';
import { clientOf } from './clients.ts';

/** A database with the tables of `withInvoices`, and an empty table `ledger`. */
async function withTables(store) {
  const [db, dialect] = [clientOf(store), engineOf(store.kind)];
  const sql = (text: string) => (dialect === 'sqlite' ? db.exec(text) : db.query(text));
  for (const text of [...invoiceTables(dialect), 'CREATE TABLE ledger (year INT)']) await sql(text);
  const guard = async (release, table: string, options = {}) =>
    (await release.load(`pawl/fences/${dialect}`)).installGuard(db, { table, mode: 'enforce', ...options });
  return { db, sql, guard };
}

/** A guard with a pattern, one with a fixed resource, and an audit that has recorded one write. */
export async function guards(release, store) {
  const { sql, guard } = await withTables(store);
  await guard(release, 'invoice', { resource: 'customer:{customer}' });
  await guard(release, 'ledger', { resource: 'ledger' });
  await guard(release, 'customer', { mode: 'audit' });
  await sql('INSERT INTO customer VALUES (3)');
}

/**
 * SQLite guards of the first release, with the name of one of their own tables in a resource. A later release then installs
 * the audit again, which leaves its records in two tables.
 */
export async function firstGuards(release, store, releaseOf) {
  const { sql, guard } = await withTables(store);
  await guard(releaseOf('4c317ed'), 'invoice', { resource: "it's pawl_fence_carried {id}{number}" });
  await guard(releaseOf('4c317ed'), 'ledger', { mode: 'audit' });
  await sql('INSERT INTO ledger VALUES (1)');
  if (release.name === '4c317ed') return;
  await guard(release, 'ledger', { mode: 'audit' });
  await sql('INSERT INTO ledger VALUES (2), (3)');
}

/** Two guards of 0.9.10, after the release has replaced that of `ledger` and added one to `customer`. */
export async function replacedGuard(release, store, releaseOf) {
  const { guard } = await withTables(store);
  for (const table of ['invoice', 'ledger']) await guard(releaseOf('0.9.10'), table);
  for (const table of ['ledger', 'customer']) await guard(release, table);
}

/** A guard on `invoice`, and one on `ledger` that was installed with the SQL mode `HIGH_NOT_PRECEDENCE`. */
export async function highNotPrecedence(release, store) {
  const { sql, guard } = await withTables(store);
  await guard(release, 'invoice');
  await sql("SET sql_mode = 'HIGH_NOT_PRECEDENCE'");
  await guard(release, 'ledger');
}

/** A Postgres guard of 0.9.10, after the release has replaced the fence's functions with its own. */
export async function recreatedFence(release, store, releaseOf) {
  const { db, sql, guard } = await withTables(store);
  await guard(releaseOf('0.9.10'), 'invoice', { resource: 'ledger' });
  await sql('DROP TABLE pawl_fence.unfenced');
  await (await release.load('pawl/fences/postgres')).postgresFence().migrate(db);
}
