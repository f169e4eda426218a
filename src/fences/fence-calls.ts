import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { remember } from '../caches.ts';
import type { Check, Checks } from './bearer.ts';
import { isBehind } from './surrounding.ts';

/*
 * After `lease.fence(tx)`, the same code may call `lease.transaction` for the same lock, which would wait for `tx`. Pawl does not
 * see the end of `tx`. So it notes the call in the caller's async context, and later asks the database whether `tx` is still open.
 */

/** A check in a transaction that somebody else has begun. */
export interface FenceCall {
  readonly id: string;
  readonly dialect: string;
  readonly check: Check;
  /** The question that is under way. Transactions share it, or one would take the other's lock for that of the call. */
  probe?: Promise<boolean> | undefined;
}

const MOST_IN_CONTEXT = 16;
const MOST_RESOURCES = 1000;
const inContext = new AsyncLocalStorage<readonly FenceCall[]>();
/** The last check of each resource in this process, if it was such a call. */
const latest = new Map<string, FenceCall>();

/** Call this before the first `await`, so that the note stays with the caller. @returns the id of the call */
export function noteFenceCall(dialect: string, checks: Checks): string {
  const id = randomUUID();
  const calls = checks.map(({ resource, bearer }) => {
    const check = { resource, bearer: typeof bearer === 'object' ? bearer?.token : bearer };
    const call = { id, dialect, check };
    remember(latest, resource, call, MOST_RESOURCES);
    return call;
  });
  try {
    inContext.enterWith([...calls, ...(inContext.getStore() ?? [])].slice(0, MOST_IN_CONTEXT));
  } catch {
    // workerd does not implement this. There, the inner transaction waits for the idle limit of the outer one.
  }
  return id;
}

/** The first resource of `checks` that the present code has fenced in a transaction that is still open. */
export async function fencedAbove(
  dialect: string,
  checks: Checks,
  isOpen: (call: FenceCall) => Promise<boolean>,
): Promise<string | undefined> {
  for (const call of inContext.getStore() ?? []) {
    const { resource } = call.check;
    if (call.dialect !== dialect || latest.get(resource) !== call) continue;
    if (!checks.some((check) => isBehind(check, call.check))) continue;
    call.probe ??= isOpen(call).finally(() => {
      call.probe = undefined;
    });
    if (await call.probe) return resource;
    latest.delete(resource);
  }
  return undefined;
}

/** Another transaction has locked these resources for itself, so the transactions of earlier calls have ended. */
export function forgetFenceCalls(checks: Checks): void {
  for (const { resource } of checks) latest.delete(resource);
}
