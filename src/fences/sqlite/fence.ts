import type { Row } from '../../adapters/sql.ts';
import { checkResource } from '../../database/resource-name.ts';
import { unreadable } from '../../database/sql.ts';
import {
  atomically,
  durably,
  inTransaction,
  isDropped,
  type SqliteDatabase,
  translateBusy,
  translateBusyInTransaction,
} from '../../database/sqlite.ts';
import type { Token } from '../../tokens/token.ts';
import { type Bearer, type BearerRules, checkRules, checkToken, claimOf, rejection } from '../bearer.ts';
import { checkSynchronous, runSyncCallback } from '../callback.ts';
import { warnOfGuards } from '../guard-problems.ts';
import { withGuardRejection } from '../guard-rejection.ts';
import { warnOfLostTokens } from '../proof.ts';
import { checkFenceTable, DEFAULT_TABLE, firstToken, outsideTransaction, unconfirmed } from '../sql.ts';
import { CarriedTokens } from './carried.ts';
import { createFenceTable, writeLockStatement } from './table.ts';
import { vanishedGuards } from './vanished-guards.ts';

/** Options for `sqliteFence`. */
export interface SqliteFenceOptions extends BearerRules {
  /**
   * The table that stores the highest token for each resource. Its name may contain letters, digits and `_`. Default:
   * `pawl_fence`.
   */
  readonly table?: string;
}

/**
 * A fence that stores its tokens in the same database as your data, so that a single transaction can check the token
 * and write.
 */
export interface SqliteFence {
  /**
   * Stores the token, so that the fence rejects lower tokens from then on. Call this before you first read the data, so
   * that no earlier holder can write after your read. Inside a transaction, the token is only stored if the transaction
   * commits.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or
   *   fails validation.
   * @throws FenceBusyError if other connections keep writing for longer than the busy timeout.
   */
  raise(resource: string, bearer: Bearer): void;
  /**
   * Checks the token inside a transaction that you manage yourself. Call this before the first write, and roll back if
   * it throws. Start the transaction with `BEGIN IMMEDIATE`, which waits for other writers.
   *
   * @throws the same errors as {@link raise}.
   * @throws FenceBusyError if the transaction started with a plain `BEGIN`, and another connection has written since.
   * @throws FenceUsageError if no transaction is open.
   */
  check(resource: string, bearer: Bearer): void;
  /**
   * Call this after {@link check}, between your last write and the commit. You only need it if the database has a
   * guard, which is a trigger that detects writes without a token. If you forget it there, the commit fails with
   * "FOREIGN KEY constraint failed".
   */
  finish(): void;
  /**
   * Starts a transaction, calls {@link check}, runs `callback`, and commits. If anything throws, it rolls back.
   *
   * @param callback performs the writes. It must be synchronous, or other code could write on the same connection before
   *   the commit.
   * @returns the result of `callback`.
   * @throws the same errors as {@link raise}.
   * @throws FenceUsageError if `callback` returns a promise.
   */
  transaction<T>(resource: string, bearer: Bearer, callback: () => T): T;
  /**
   * Deletes the stored tokens that are lower than `below`, to save space. From then on, the fence rejects any token
   * lower than `below`, for every resource.
   *
   * @param below the result of `pawl.oldestToken()`. A higher value could lock out current holders. All tokens in this fence
   *   must come from that client's store.
   * @returns the number of tokens deleted.
   * @throws InvalidTokenError if `below` isn't a token.
   * @throws FenceBusyError if other connections keep writing for longer than the busy timeout.
   */
  forget(below: Token): number;
}

/**
 * Creates a fence for data in SQLite, along with its table. Don't call this inside a transaction, because a rollback
 * would remove the table.
 *
 * @param db the connection that writes your data. Give it a busy timeout, so that SQLite waits for other writers.
 * @throws FenceUsageError if an option is invalid.
 * @throws FenceBusyError if other connections keep writing for longer than the busy timeout.
 */
export function sqliteFence(db: SqliteDatabase, options: SqliteFenceOptions = {}): SqliteFence {
  const { table = DEFAULT_TABLE } = options;
  checkFenceTable(table);
  checkRules(options, { table: 1 });
  translateBusy(db, table, () => createFenceTable(db, table));
  const carried = new CarriedTokens(db, table);
  // The row with the empty name stores the lowest token that `forget` still allows. It counts for resources without a row of
  // their own.
  const lowestAllowed = `coalesce((SELECT token FROM ${table} WHERE resource = ''), 0)`;
  const accept = db.prepare(
    `INSERT INTO ${table} (resource, token)
     SELECT ?, ? WHERE EXISTS (SELECT 1 FROM ${table} WHERE resource = ?) OR ${lowestAllowed} BETWEEN ? AND ?
     ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token >= token AND token >= ?
     RETURNING CAST(token AS TEXT) AS token`,
  );
  const current = db.prepare(`SELECT CAST(token AS TEXT) AS token FROM ${table} WHERE resource = ?`);
  const anyRow = db.prepare(`SELECT 1 FROM ${table} LIMIT 1`);
  const reserve = db.prepare(`${writeLockStatement(table)} RETURNING 1`);
  const begin = db.prepare('BEGIN IMMEDIATE');
  const commit = db.prepare('COMMIT');
  // The token is read as text, because a JavaScript number is not exact enough.
  const highest = db.prepare(
    `SELECT CAST(token AS TEXT) AS token FROM ${table} WHERE resource IN (?, '') ORDER BY resource DESC LIMIT 1`,
  );

  /** Whether this fence has committed a token. From then on, the table is never empty. */
  let hasStored = false;
  let hasLookedForGuards = false;

  /** Creates the table again if somebody has dropped it. */
  const retryIfDropped = <T>(action: () => T): T => {
    try {
      return action();
    } catch (error) {
      if (!isDropped(table, error)) throw error;
      createFenceTable(db, table);
      warnOfLostTokens(`The table ${table}`);
      return action();
    }
  };
  const lock = (resource: string) =>
    translateBusyInTransaction(resource, () => retryIfDropped(() => reserve.all()));

  const raise = (resource: string, bearer: Bearer): Token => {
    checkResource(resource);
    const claim = claimOf(resource, bearer, options);
    const { token, minHighest } = claim;
    if (!hasLookedForGuards) warnOfGuards(vanishedGuards(db, table));
    hasLookedForGuards = true;
    const tokenIn = (rows: unknown[]) => firstToken(resource, rows as Row[]);
    const stored = tokenIn(retryIfDropped(() => current.all(resource)));
    // Most writes have the same token as the write before. Then the token is already stored.
    if (stored === token) return token;
    if (stored === undefined && hasStored && anyRow.all().length === 0)
      warnOfLostTokens(`The table ${table}`);
    // `get` would not report an error of the commit. `all` does.
    if (tokenIn(accept.all(resource, token, resource, minHighest, token, minHighest)) === token) return token;
    // The stored token only increases, so reading it afterwards still explains the rejection.
    throw rejection(resource, claim, tokenIn(highest.all(resource)) || undefined) ?? unconfirmed(resource);
  };

  const check = (resource: string, bearer: Bearer): void => {
    if (!inTransaction(db)) {
      throw outsideTransaction(resource, 'Begin one first.');
    }
    // Lock the database for other writers. `raise` does not do this if the token is already stored. Your own write may not do it
    // either, if your data is in another, attached database.
    lock(resource);
    carried.add(resource, raise(resource, bearer), true);
  };

  const transaction = <T>(resource: string, bearer: Bearer, callback: () => T): T => {
    checkSynchronous(resource, callback);
    translateBusy(db, resource, () => begin.run());
    try {
      // No other process can add or remove guards during this transaction.
      const isGuarded = carried.add(resource, raise(resource, bearer), false);
      const result = runSyncCallback(resource, callback);
      if (isGuarded) carried.clear();
      translateBusy(db, resource, () => commit.run());
      hasStored = true;
      return result;
    } catch (error) {
      // After some errors, SQLite has already rolled back.
      if (inTransaction(db)) db.exec('ROLLBACK');
      throw withGuardRejection(error, [{ resource, bearer }]);
    }
  };

  const forget = (below: Token): number => {
    const raised = `INSERT INTO ${table} VALUES ('', ?) ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token)
      RETURNING CAST(token AS TEXT) AS token`;
    const lowest = firstToken(table, retryIfDropped(() => db.prepare(raised).all(below)) as Row[]);
    if ((lowest ?? 0n) < below) throw unreadable(table, 'the database did not confirm the lowest token');
    const { changes } = db.prepare(`DELETE FROM ${table} WHERE token < ? AND resource <> ''`).run(below) as {
      changes: number | bigint;
    };
    return Number(changes);
  };

  return {
    raise: (resource, bearer) => {
      // An open transaction may have read an old token. Then SQLite refuses to lock the database for it, so this throws an error.
      if (inTransaction(db)) {
        lock(resource);
        raise(resource, bearer);
        return;
      }
      translateBusy(db, resource, () => durably(db, () => raise(resource, bearer)));
      hasStored = true;
    },
    check,
    finish: () => carried.clear(),
    transaction,
    forget: (below) => {
      checkToken(table, below);
      return translateBusy(db, table, () => durably(db, () => atomically(db, () => forget(below))));
    },
  };
}
