import { DatabaseSync } from 'node:sqlite';
import { setTimeout as wait } from 'node:timers/promises';
import { sqlRow, updateIfUnchanged } from 'pawl/fences/conditional';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER, version INTEGER NOT NULL)');
db.exec('INSERT INTO account VALUES (1, 100, 1)');


// The table has a "version" column, which every writer must increase.
const account = sqlRow<{ balance: number }>(db, { table: 'account', key: { id: 1 } });

await updateIfUnchanged(account, ({ balance }) => ({ balance: balance + 50 }), {
  attempts: 20,
  wait,
});

db.close();
