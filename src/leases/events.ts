import { describe } from '../errors/describe.ts';
import type { LeaseLostError, PawlError } from '../errors/index.ts';
import type { StaleTokenError } from '../fences/errors.ts';
import { loggable } from '../objects/as-json.ts';
import { isError } from '../runtime/builtins.ts';
import { warnOnce } from '../runtime/warnings.ts';
import type { Token } from '../tokens/token.ts';

/** Events of a client. Do not use the names of locks as labels of metrics, because there can be too many names. */
export interface PawlEvents {
  /** A lock was granted. */
  acquired: {
    readonly name: string;
    readonly token: Token;
    readonly slot: number;
    readonly waitedMs: number;
  };
  /** The acquire waits in the queue of the lock, behind `ahead` other requests. */
  queued: { readonly name: string; readonly requestId: string; readonly ahead: number };
  /** A renewal of the leases with this TTL failed. The client tries again. */
  renewFailed: { readonly ttlMs: number; readonly error: unknown };
  /** The client could not become leader, or its work as leader failed after the lease was lost. The client tries again. */
  campaignFailed: { readonly name: string; readonly error: unknown };
  /** `close()` could not reach the store. These locks, or their places in queues, may stay until `ttlMs` is over. */
  closeFailed: { readonly names: readonly string[]; readonly ttlMs: number; readonly error: unknown };
  /** No renewal succeeded for half the TTL, so the lease may end soon. Its signal aborts, so that your work stops in time. */
  atRisk: { readonly name: string; readonly token: Token; readonly error: PawlError };
  /** The lease expired or was broken. Another client may hold the lock. */
  lost: { readonly name: string; readonly token: Token; readonly error: PawlError };
  /** A late write was refused: by a fence that has seen a higher token, or by the client, which knew that the lease was lost. */
  writeRefused: {
    readonly name: string;
    readonly token: Token;
    readonly by: 'fence' | 'client';
    readonly error: StaleTokenError | LeaseLostError;
  };
  /** The client found an unknown request of its own in the store, for example after a lost answer, and cancelled it. */
  orphaned: { readonly names: readonly string[]; readonly requestId: string };
  /** A lock was released. */
  released: { readonly name: string; readonly token: Token; readonly heldMs: number };
}

/** The events that `pawl.on` accepts. */
export type PawlEventName = keyof PawlEvents;
type Listener<E extends PawlEventName> = (event: PawlEvents[E]) => void;

const EVENTS: Readonly<Record<PawlEventName, 1>> = {
  acquired: 1,
  queued: 1,
  renewFailed: 1,
  campaignFailed: 1,
  closeFailed: 1,
  atRisk: 1,
  lost: 1,
  writeRefused: 1,
  orphaned: 1,
  released: 1,
};

/** Calls the listeners of events. An error in one listener becomes a warning, and the other listeners are still called. */
export class Announcer {
  readonly #listeners = new Map<PawlEventName, Set<Listener<never>>>();

  on<E extends PawlEventName>(name: E, listener: Listener<E>): () => void {
    if (!Object.hasOwn(EVENTS, name)) {
      const said = `pawl.on has no event ${describe(name)}, so this listener is never called.`;
      warnOnce('PAWL_IGNORED_OPTION', `${said} The events are ${Object.keys(EVENTS).join(', ')}.`);
    }
    const listeners = this.#listeners.get(name) ?? new Set();
    this.#listeners.set(name, listeners);
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  /** Whether anybody listens to this event. If not, you need not collect the data for it. */
  hears(name: PawlEventName): boolean {
    return (this.#listeners.get(name)?.size ?? 0) > 0;
  }

  emit<E extends PawlEventName>(name: E, event: PawlEvents[E]): void {
    const listeners = this.#listeners.get(name);
    if (listeners === undefined) return;
    loggable(event);
    for (const listener of listeners) {
      try {
        (listener as Listener<E>)(event);
      } catch (error) {
        process.emitWarning(isError(error) ? error : new Error(String(error)));
      }
    }
  }
}
