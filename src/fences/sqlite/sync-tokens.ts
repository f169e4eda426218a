import type { SyncSqliteHandle } from '../../adapters/sql.ts';
import { inTransaction, type SqliteDatabase } from '../../database/sqlite.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { Checks } from '../bearer.ts';
import { checkSynchronous } from '../callback.ts';
import { warnAndWait } from '../guard-problems.ts';
import { checkFenceTable, DEFAULT_TABLE, outsideTransaction } from '../sql.ts';
import { endedEarly, usedAfterEnd, wouldEnd } from '../statement-guard.ts';
import { endsTransaction } from '../statement-kinds.ts';
import { type SqliteFence, type SqliteFenceOptions, sqliteFence } from './fence.ts';
import { writeLockStatement } from './table.ts';
import { vanishedGuards } from './vanished-guards.ts';

/**
 * The databases on which a callback is running. We track this per database, so that a statement prepared in one callback still
 * works in the next.
 */
const inCallback = new WeakSet<SqliteDatabase>();

/** Checks tokens in one table of SQLite, through a library whose transactions are synchronous. */
export class SyncSqliteTokens {
  readonly #options: SqliteFenceOptions;
  #fence: SqliteFence | undefined;

  constructor(options: SqliteFenceOptions) {
    this.#options = options;
  }

  async transaction(
    handle: SyncSqliteHandle,
    checks: Checks,
    callback: (tx: unknown) => unknown,
  ): Promise<unknown> {
    const { database } = handle;
    const [{ resource, bearer, signal }, ...others] = checks;
    checkSynchronous(resource, callback);
    signal?.throwIfAborted();
    if (inTransaction(database)) throw alreadyOpen(resource);
    const isFirst = this.#fence === undefined;
    this.#fence ??= sqliteFence(database, this.#options);
    const fence = this.#fence;
    let problems: string[] = [];
    const tx = handle.guarded((text) => {
      if (!inCallback.has(database)) throw usedAfterEnd(resource);
      // SQLite rolls back after some errors, and the callback may have committed without going through `tx`.
      if (!inTransaction(database)) throw endedEarly(resource);
      if (endsTransaction(text, 'sqlite')) throw wouldEnd(resource, 'sqlite');
    });
    const value = fence.transaction(resource, bearer, () => {
      if (isFirst) problems = vanishedGuards(database, this.#options.table ?? DEFAULT_TABLE);
      for (const other of others) fence.check(other.resource, other.bearer);
      inCallback.add(database);
      try {
        signal?.throwIfAborted();
        const result = callback(tx);
        signal?.throwIfAborted();
        if (!inTransaction(database)) throw endedEarly(resource);
        return result;
      } finally {
        inCallback.delete(database);
      }
    });
    if (problems.length > 0) await warnAndWait(problems);
    return value;
  }

  /** Checks the tokens in a transaction that is open. It does all its work before it returns, so the caller need not wait. */
  fence({ database }: SyncSqliteHandle, checks: Checks): void {
    if (!inTransaction(database)) throw outsideTransaction(checks[0].resource, 'Begin one first.');
    const fence = this.#fence ?? this.#fenceInTransaction(database);
    for (const { resource, bearer } of checks) fence.raise(resource, bearer);
  }

  /** This fence is not kept, because a rollback may remove its table. */
  #fenceInTransaction(database: SqliteDatabase): SqliteFence {
    const { table = DEFAULT_TABLE } = this.#options;
    checkFenceTable(table);
    try {
      database.exec(writeLockStatement(table));
    } catch {
      // The table may be missing. The next statements report all other errors.
    }
    return sqliteFence(database, this.#options);
  }
}

function alreadyOpen(resource: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The database for "${resource}" has an open transaction. If this lease has fenced it, pass its tx to this code. Otherwise, call lease.fence(db) in it.`,
  );
}
