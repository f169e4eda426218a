import { DatabaseSync } from 'node:sqlite';
import { guardReport, installGuard, sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE invoices (id INTEGER PRIMARY KEY, paid INTEGER)');
const fence = sqliteFence(db);
const lease = { token: 7n }; // a lease of any lock

installGuard(db, { table: 'invoices', resource: 'invoice:{id}', mode: 'audit' });
db.exec('INSERT INTO invoices VALUES (1, 0)'); // is recorded
console.log(guardReport(db).unfenced);

installGuard(db, { table: 'invoices', resource: 'invoice:{id}', mode: 'enforce' });
fence.transaction('invoice:1', lease, () => db.exec('UPDATE invoices SET paid = 1 WHERE id = 1'));
try {
  db.exec('UPDATE invoices SET paid = 0');
} catch (error) {
  console.log(error instanceof Error && error.message);
}
db.close();
