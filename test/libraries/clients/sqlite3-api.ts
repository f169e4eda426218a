import BetterSqlite from 'better-sqlite3';
import { BUSY_TIMEOUT_MS } from './sql.ts';

/**
 * The part of the package `sqlite3` that Sequelize uses, on top of better-sqlite3. `sqlite3` itself has no binary in the registry,
 * and takes minutes to compile.
 */
export class Database {
  readonly #db;

  constructor(path, _mode, opened) {
    this.#db = new BetterSqlite(path, { timeout: BUSY_TIMEOUT_MS });
    queueMicrotask(opened);
  }

  serialize(work) {
    work();
  }

  run(sql, ...rest) {
    this.all(sql, ...rest);
  }

  all(sql, ...rest) {
    const done = rest.pop() ?? (() => {});
    const values = Object.fromEntries(
      Object.entries(rest[0] ?? {}).map(([name, value]) => [name.slice(1), value]),
    );
    try {
      const statement = this.#db.prepare(sql);
      const rows = statement.reader ? statement.all(values) : [];
      const summary = statement.reader ? {} : statement.run(values);
      setImmediate(() => done.call(summary, null, rows));
    } catch (error) {
      setImmediate(() => done.call({}, error));
    }
  }

  close(done = () => {}) {
    this.#db.close();
    done();
  }
}
