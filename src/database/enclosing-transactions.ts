import { AsyncLocalStorage } from 'node:async_hooks';
import { FenceUsageError } from '../errors/fence-errors.ts';

/** A resource that a transaction has locked, and the lease or token with which it did so. */
interface Check {
  readonly resource: string;
  readonly bearer: bigint | string | { readonly token: bigint } | null | undefined;
}

interface Client {
  readonly dialect: string;
  /** The same object for all transactions of one client. */
  readonly owner: object;
}

/** The async context's record of a running fenced transaction. */
interface Frame {
  readonly client: Client;
  readonly checks: readonly Check[];
  outer: Frame | undefined;
  /** Set for the library's code around the callback, including its hooks. */
  readonly isLibrary?: boolean;
  isOpen: boolean;
  isOver?: boolean;
}

const frames = new AsyncLocalStorage<Frame>();

/** Runs a transaction's callback, so that {@link enclosingTransactions} finds the transaction from inside it. */
export function runInTransactionContext<T>(
  client: Client,
  checks: readonly Check[],
  callback: () => Promise<T>,
): Promise<T> {
  return inFrame({ client, checks, outer: frames.getStore(), isOpen: true }, callback);
}

/** Runs a library's transaction, so that {@link callerOf} can tell its hooks from the callback. */
export function runInLibraryContext<T>(
  client: Client,
  checks: readonly Check[],
  transaction: () => Promise<T>,
): Promise<T> {
  return inFrame({ client, checks, outer: frames.getStore(), isOpen: false, isLibrary: true }, transaction);
}

/** Whether the running code belongs to this transaction's callback (`work`), to the library around it, or to neither. */
export function callerOf(checks: readonly Check[]): 'work' | 'library' | undefined {
  let frame = frames.getStore();
  while (frame !== undefined && frame.checks !== checks) frame = frame.outer;
  return frame && (frame.isLibrary ? 'library' : 'work');
}

async function inFrame<T>(own: Frame, run: () => Promise<T>): Promise<T> {
  try {
    return await frames.run(own, run);
  } finally {
    own.isOpen = false;
    own.isOver = true;
    // A callback may schedule the next transaction, which inherits its frame. In a loop, the chain would otherwise grow forever.
    while (own.outer !== undefined && hasEnded(own.outer)) own.outer = own.outer.outer;
  }
}

/** Whether the frame's whole transaction has ended. The library may still be committing after the callback has finished. */
function hasEnded({ isOver, checks, outer }: Frame): boolean {
  return isOver === true && (outer?.checks !== checks || outer.isOver === true);
}

/**
 * Lists the open transactions of a dialect whose callbacks enclose the running code. `shared` has the resources of `checks`
 * that such a transaction has locked with the same or a higher token. A newer holder just waits for its turn, wherever it was
 * started.
 */
export function enclosingTransactions(
  dialect: string,
  checks: readonly Check[],
): { owner: object; shared: string[] }[] {
  const found = [];
  for (let each = frames.getStore(); each !== undefined; each = each.outer) {
    if (!each.isOpen || each.client.dialect !== dialect) continue;
    const outer = each.checks;
    const shared = checks.filter((check) => outer.some((other) => isBlockedBy(check, other)));
    found.push({ owner: each.client.owner, shared: shared.map(({ resource }) => resource) });
  }
  return found;
}

export function isBlockedBy(inner: Check, outer: Check): boolean {
  const tokenOf = (bearer: Check['bearer']) => (typeof bearer === 'object' ? bearer?.token : bearer);
  const [own, other] = [tokenOf(inner.bearer), tokenOf(outer.bearer)];
  const isLower = typeof own === 'bigint' && typeof other === 'bigint' && own < other;
  return inner.resource === outer.resource && (own === other || isLower);
}

export function nestedTransactionError(resource: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The transaction on "${resource}" was started inside the callback of another fenced transaction, and would wait for it forever. ` +
      'Pass the outer tx to this code instead. If it needs another lock, acquire both as a list, so that the outer transaction checks both tokens.',
  );
}
