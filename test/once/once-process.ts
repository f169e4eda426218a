import { appendFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { once, sqliteOnceStore } from '../../src/once/index.ts';

/*
 * A separate process that calls `once` and prints the result. Arguments: database, log, onCrash, mode. With the mode "crash", it
 * is killed after the work, before `once` has stored the result.
 */
const [path = '', log = '', onCrash = '', what = ''] = process.argv.slice(2);
const db = new DatabaseSync(path);
db.exec('PRAGMA busy_timeout = 30000');
const store = sqliteOnceStore(db);

try {
  const value = await once(
    store,
    'mail',
    async () => {
      appendFileSync(log, `${process.pid}\n`);
      if (what === 'crash') process.kill(process.pid, 'SIGKILL');
      await new Promise((resolve) => setImmediate(resolve));
      return process.pid;
    },
    { onCrash: onCrash === 'repeat' ? 'repeat' : 'refuse', runMs: what === 'crash' ? 1 : 60_000 },
  );
  process.stdout.write(`${value}`);
} catch (error) {
  process.stdout.write(error instanceof Error && 'code' in error ? String(error.code) : String(error));
}
