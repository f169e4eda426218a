import { DatabaseSync } from 'node:sqlite';
import { open } from 'pawl';
import { sqliteEngine } from 'pawl/engines/sqlite';
import { sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync('invoices.db');
db.exec('CREATE TABLE IF NOT EXISTS invoice (id INTEGER PRIMARY KEY, paid INTEGER NOT NULL)');
const fence = sqliteFence(db);

const engine = await sqliteEngine({ path: 'pawl.db' });
const pawl = open(engine);
await pawl.withLock('invoice:42', (lease) => {
  fence.raise('invoice:42', lease); // before the first read: from here on, older holders are refused
  fence.transaction('invoice:42', lease, () => {
    db.prepare('INSERT INTO invoice VALUES (42, 1) ON CONFLICT DO UPDATE SET paid = 1').run();
  });
});
await pawl.close();
await engine.close();
db.close();
