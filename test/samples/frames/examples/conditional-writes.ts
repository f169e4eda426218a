import { DatabaseSync } from 'node:sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER, version INTEGER NOT NULL)');
db.exec('INSERT INTO account VALUES (1, 100, 1)');

// sample: sqlRow

db.close();
