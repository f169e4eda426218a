import { DatabaseSync } from 'node:sqlite';
import { StaleTokenError } from 'pawl/fences';
import { sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER)');
db.exec('INSERT INTO account VALUES (1, 100)');
const fence = sqliteFence(db);

const lease = { token: 2n }; // a lease of any lock
fence.raise('account:1', lease);
const { balance } = db.prepare('SELECT balance FROM account WHERE id = 1').get() as { balance: number };
fence.transaction('account:1', lease, () => {
  db.prepare('UPDATE account SET balance = ? WHERE id = 1').run(balance + 50);
});

try {
  fence.transaction('account:1', { token: 1n }, () => {
    db.prepare('UPDATE account SET balance = 0 WHERE id = 1').run();
  });
} catch (error) {
  if (!(error instanceof StaleTokenError)) throw error;
  console.log(error.message);
}
db.close();
