/** Locks and the fence in SQLite files that flush each commit. */
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { compareHandOvers, compareLocks, pawlLocks } from '../locks.ts';
import { TODAY } from '../packages.ts';
import { resources, suite, temporaryFolder } from '../resources.ts';
import { compareTasks } from '../turns.ts';

await suite(true, async () => {
  const { path } = resources.use(temporaryFolder());
  const pawl = await pawlLocks((release) => join(path, `${release}.db`));
  await compareLocks('SQLite', pawl);
  await compareHandOvers('SQLite', pawl);

  const db = resources.use(new DatabaseSync(join(path, 'data.db')));
  db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE invoice (id INTEGER PRIMARY KEY, total INTEGER); INSERT INTO invoice VALUES (1, 0)`);
  const update = db.prepare('UPDATE invoice SET total = total + 1 WHERE id = 1');
  const fence = (await TODAY.load('pawl/fences/sqlite')).sqliteFence(db);
  const writes = {
    Pawl: (id: number) => fence.transaction(`invoice:${id}`, BigInt(id), () => update.run()),
    'plain transaction': () => {
      db.exec('BEGIN IMMEDIATE');
      update.run();
      db.exec('COMMIT');
    },
  };
  await compareTasks('SQLite: a fenced write with a new token', writes, [1]);
});
