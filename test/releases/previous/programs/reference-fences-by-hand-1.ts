import { DatabaseSync } from 'node:sqlite';
import { sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER)');
db.exec('INSERT INTO account VALUES (1, 100)');
const lease = { token: 2n };


const fence = sqliteFence(db);

fence.transaction('account:1', lease, () => {
  db.prepare('UPDATE account SET balance = balance + 50 WHERE id = 1').run();
});

console.log(db.prepare('SELECT balance FROM account').get()?.balance); // prints: 150
db.close();
