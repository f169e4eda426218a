import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import type { SqlStatements } from '../adapters/sql.ts';
import { isBlockedBy } from '../database/enclosing-transactions.ts';
import type { Check, Checks } from './bearer.ts';

/*
 * Detects a deadlock: after `lease.fence(tx)`, the same code may call `lease.transaction` for the same lock, which would wait
 * for `tx`. Pawl can't see when `tx` ends, so it records the call in the async context, and later asks the database whether
 * `tx` is still open.
 */

/** A call of `lease.fence` in a transaction that the application has begun. */
export interface FenceCall {
  readonly id: string;
  readonly dialect: string;
  readonly check: Check;
  /** Set if the database runs one transaction at a time, so that we can only find out whether it is open by querying through it. */
  readonly only?: OnlyTransaction | undefined;
  /**
   * The in-flight check of whether the transaction is open. Callers share it, or one would mistake another's probing lock for
   * the transaction's.
   */
  probe?: Promise<boolean> | undefined;
  isOver?: boolean;
}

export interface OnlyTransaction {
  /** The client of the transaction, if the library shows it. */
  readonly owner?: object;
  isOpen(): Promise<boolean>;
}

const MAX_IN_CONTEXT = 16;
const callsInContext = new AsyncLocalStorage<readonly FenceCall[]>();
/** The last call of each lease. */
const latestCalls = new WeakMap<object, FenceCall>();

/**
 * Records a call in the async context, and returns its id. Call this before the first `await`, or the caller's context won't
 * have it.
 */
export function recordFenceCall(dialect: string, checks: Checks, only?: OnlyTransaction): string {
  const id = randomUUID();
  const calls = checks.map(({ resource, bearer }) => {
    const check = { resource, bearer: typeof bearer === 'object' ? bearer?.token : bearer };
    const call = { id, dialect, check, only };
    if (typeof bearer === 'object' && bearer !== null) latestCalls.set(bearer, call);
    return call;
  });
  try {
    callsInContext.enterWith([...calls, ...(callsInContext.getStore() ?? [])].slice(0, MAX_IN_CONTEXT));
  } catch {
    // workerd does not implement this. There, the inner transaction waits for the idle limit of the outer one.
  }
  return id;
}

/** Returns the first resource of `checks` that the calling code has fenced in a transaction that is still open. */
export async function findFencedByCaller(
  dialect: string,
  checks: Checks,
  isOpen: (call: FenceCall) => Promise<boolean>,
): Promise<string | undefined> {
  for (const call of callsInContext.getStore() ?? []) {
    const { resource } = call.check;
    if (call.dialect !== dialect || call.isOver) continue;
    if (!checks.some((check) => isBlockedBy(check, call.check))) continue;
    call.probe ??= isOpen(call).finally(() => {
      call.probe = undefined;
    });
    if (await call.probe) return resource;
    call.isOver = true;
  }
  return undefined;
}

/**
 * Like {@link findFencedByCaller}, for a client that runs one transaction at a time. There, any open transaction blocks a new one,
 * whatever its resource.
 */
export async function findBlockingFenceCall(dialect: string, owner: object): Promise<string | undefined> {
  for (const { dialect: callDialect, only, check } of callsInContext.getStore() ?? [])
    if (
      callDialect === dialect &&
      only !== undefined &&
      (only.owner ?? owner) === owner &&
      (await only.isOpen())
    )
      return check.resource;
  return undefined;
}

/** Whether the library still runs statements on this transaction. */
export function acceptsStatements(tx: SqlStatements): Promise<boolean> {
  return tx.rows('SELECT 1').then(
    () => true,
    () => false,
  );
}

/**
 * Forgets each lease's last call on MySQL, which shows that a row is locked, but not by whom. Once another transaction of the
 * lease locks the row, we couldn't tell the two apart.
 */
export function forgetFenceCalls(checks: Checks): void {
  for (const { bearer } of checks) {
    const call = typeof bearer === 'object' && bearer !== null ? latestCalls.get(bearer) : undefined;
    if (call?.dialect === 'mysql') call.isOver = true;
  }
}
