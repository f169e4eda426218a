import type { DatabaseSync, StatementSync } from 'node:sqlite';

/** An open SQLite database with Pawl's tables. This class begins and ends transactions. */
export class SqliteConnection {
  readonly db: DatabaseSync;
  /** The database's name for error messages. */
  readonly where: string;
  /** @throws StoreUnusableError if the database file was removed or replaced after it was opened. */
  readonly checkFile: () => void;
  readonly #begin: StatementSync;
  readonly #beginImmediate: StatementSync;
  readonly #commit: StatementSync;
  readonly #dataVersion: StatementSync;
  #relaxed = false;

  constructor(db: DatabaseSync, where: string, checkFile: () => void) {
    this.db = db;
    this.where = where;
    this.checkFile = checkFile;
    this.#begin = db.prepare('BEGIN');
    this.#beginImmediate = db.prepare('BEGIN IMMEDIATE');
    this.#commit = db.prepare('COMMIT');
    this.#dataVersion = db.prepare('PRAGMA data_version');
  }

  /** Runs `look` in a read transaction, so that it sees one snapshot of the database. */
  read<T>(look: () => T): T {
    this.#begin.run();
    try {
      return look();
    } finally {
      // A read transaction has nothing to commit. ROLLBACK also works if `look` has failed.
      this.undo();
    }
  }

  /**
   * Begins a write transaction.
   *
   * @param relaxed whether to commit without a flush to disk. SQLite can change this setting only between transactions.
   * @throws SQLite's busy error if another process is writing.
   */
  beginWrite(relaxed = false): void {
    if (relaxed !== this.#relaxed) {
      this.db.exec(`PRAGMA synchronous = ${relaxed ? 'NORMAL' : 'FULL'}`);
      this.#relaxed = relaxed;
    }
    this.#beginImmediate.run();
  }

  /** This value changes when another connection has written to the database. It can also change after a rollback. */
  dataVersion(): unknown {
    return this.#dataVersion.get()?.data_version;
  }

  commit(): void {
    this.#commit.run();
  }

  undo(): void {
    undo(this.db);
  }
}

/** Rolls the transaction back. After some errors, SQLite has already done this by itself. So errors are ignored. */
export function undo(db: DatabaseSync): void {
  try {
    db.exec('ROLLBACK');
  } catch {}
}
