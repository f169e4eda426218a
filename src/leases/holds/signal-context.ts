/**
 * Keeps the listeners of process signals out of the async context of a lock's callback.
 *
 * Node runs all listeners of a signal in the context that added the first, and libraries such as Puppeteer add theirs on first use.
 * If that was inside a callback, a `close()` in any listener would seem to come from that callback, and wouldn't wait for it (C8).
 *
 * Node starts to watch a signal in a listener of `newListener`. So we emit that event once more from outside, before Node's own
 * listener sees the original, which it then ignores.
 */

import type { AsyncLocalStorage } from 'node:async_hooks';

type Storage = AsyncLocalStorage<object | undefined>;

const NEW_LISTENER = 'newListener';

/** The storages of all open clients. */
const storages = new Set<Storage>();

/** Keeps this storage's values from the listeners of signals. @returns a function that stops doing so */
export function hideFromSignals(storage: Storage): () => void {
  const emitter = globalThis.process as Partial<NodeJS.EventEmitter> | undefined;
  if (storages.size === 0) emitter?.prependListener?.(NEW_LISTENER, onNewListener);
  storages.add(storage);
  return () => {
    storages.delete(storage);
    if (storages.size === 0) emitter?.off?.(NEW_LISTENER, onNewListener);
  };
}

function onNewListener(event: string | symbol, listener: unknown): void {
  if (typeof event !== 'string' || !event.startsWith('SIG')) return;
  // Emitting calls this function again, which then leaves the context of the next client.
  [...storages]
    .find((storage) => storage.getStore() !== undefined)
    ?.run(undefined, () => (process as NodeJS.EventEmitter).emit(NEW_LISTENER, event, listener));
}
