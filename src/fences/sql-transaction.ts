import { databaseError, isConnectionError } from '../adapters/errors.ts';
import { ConnectionBusy, type SqlHandle, type SqlTransaction } from '../adapters/sql.ts';
import type { Checks } from './bearer.ts';
import { FenceError, FenceUsageError, TransactionEndedError, WriteUnknownError } from './errors.ts';
import { Guard } from './statement-guard.ts';
import { nested, surroundings, within } from './surrounding.ts';

/** What a dialect sends in one fenced transaction. */
export interface Steps {
  /** Runs before the transaction begins. */
  prepare?(): Promise<void>;
  /** Whether a check would wait for another transaction. Does not wait itself. */
  wouldWait(inside: SqlTransaction, resource: string): Promise<boolean>;
  /** Checks the tokens. */
  check(inside: SqlTransaction): Promise<void>;
  /** Whether the database may have rolled back the transaction because of this error, and goes on without one. */
  isFatal(error: unknown): boolean;
  /**
   * Makes sure that the transaction is intact after the work. The library commits next.
   *
   * @param commit runs a commit that the dialect sends itself
   */
  finish(inside: SqlTransaction, commit: (sent: Promise<unknown>) => Promise<void>): Promise<void>;
  /** Runs after an error, before the library rolls back. */
  abandon?(inside: SqlTransaction): Promise<void>;
}

/**
 * Checks the tokens and runs `work`, in one transaction of the user's library.
 *
 * @throws what `work` throws; errors of the check; TransactionEndedError, WriteUnknownError, FenceUsageError
 */
export async function sqlTransaction<T>(
  handle: SqlHandle,
  steps: Steps,
  checks: Checks,
  work: (tx: unknown) => T,
): Promise<Awaited<T>> {
  const [{ resource }] = checks;
  const shared = sharedWithOuter(handle, checks);
  if (handle.inTransaction === true) throw alreadyOpen(resource);
  const guard = new Guard(resource, handle.dialect, steps.isFatal);
  let isFinished = false;
  let isCommitted = false;
  const commit = async (sent: Promise<unknown>) => {
    await sent.catch((error) => Promise.reject(commitFailure(resource, error)));
    isCommitted = true;
  };

  const body = async (tx: unknown, given: SqlTransaction): Promise<Awaited<T>> => {
    const inside = guard.unguarded(given);
    try {
      for (const name of shared) if (await steps.wouldWait(inside, name)) throw nested(name);
      await steps.check(inside);
      const result = await within(handle, checks, () =>
        guard.during(async () => {
          const value = await work(tx);
          await given.flush?.();
          return { value };
        }),
      );
      await steps.finish(inside, commit);
      isFinished = true;
      return result.value;
    } catch (error) {
      const failure = await failureInside(resource, error, inside);
      await steps.abandon?.(inside).catch(() => {});
      throw failure;
    }
  };

  // A library may replace the error of the body with that of its rollback, or give up before the body has ended.
  let running: Promise<Awaited<T>> | undefined;
  let failure: { readonly error: unknown } | undefined;
  try {
    await steps.prepare?.();
    await handle.transaction((tx, inside) => {
      running = body(tx, inside);
      return running;
    }, guard);
  } catch (error) {
    failure = { error };
  }
  guard.release();
  const gaveUpEarly = !isFinished;
  if (running === undefined) throw failureBeforeCommit(resource, failure?.error);
  const result = await running;
  if (failure === undefined || (isCommitted && isConnectionError(failure.error))) return result;
  if (isCommitted) throw failure.error;
  throw gaveUpEarly ? failureBeforeCommit(resource, failure.error) : commitFailure(resource, failure.error);
}

/**
 * The resources that a surrounding transaction has locked through another client, perhaps in the same database.
 *
 * @throws FenceUsageError if this transaction would surely wait for a surrounding one
 */
function sharedWithOuter(handle: SqlHandle, checks: Checks): string[] {
  return surroundings(handle.dialect, checks).flatMap(({ owner, shared }) => {
    // SQLite, and a single connection, have one transaction at a time.
    const isSingle = handle.dialect === 'sqlite' || handle.inTransaction === undefined;
    if (owner === handle.owner && (shared.length > 0 || isSingle))
      throw nested(shared[0] ?? checks[0].resource);
    return shared;
  });
}

/** The work may have lost a connection of its own, so only the transaction's connection can tell whether it has ended. */
async function failureInside(resource: string, error: unknown, inside: SqlTransaction): Promise<unknown> {
  if (error instanceof FenceError || !isConnectionError(error)) return error;
  return inside.change('SELECT 1').then(
    () => error,
    (lost) => {
      if (!isConnectionError(lost)) return error;
      // If Postgres has said why, that is the better cause.
      return new TransactionEndedError(resource, /^\d/.test(databaseError(lost).code) ? lost : error);
    },
  );
}

function failureBeforeCommit(resource: string, error: unknown): unknown {
  if (error instanceof ConnectionBusy) return alreadyOpen(resource);
  return isConnectionError(error) ? new TransactionEndedError(resource, error) : error;
}

/** Only an answer of the database shows that a failed commit has not happened. */
function commitFailure(resource: string, error: unknown): unknown {
  const { code, errno } = databaseError(error);
  // Postgres ended the idle transaction before the commit arrived.
  if (code === '25P03') return new TransactionEndedError(resource, error);
  const isAnswer = errno > 0 || /^(\d|F0|HV|P[02W]|XX|SQLITE|ERR_SQLITE)/.test(code);
  return isAnswer && !isConnectionError(error) ? error : new WriteUnknownError(resource, error);
}

function alreadyOpen(resource: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The client for "${resource}" has an open transaction, which may have read before the check. ` +
      'Pass a pool, or a client without a transaction. In a transaction that is open, call lease.fence(tx) first.',
  );
}
