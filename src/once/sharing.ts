import { joinsTransaction, type SqlHandle } from '../adapters/sql.ts';
import type { OnceStore } from './store.ts';

/*
 * A statement that fails inside the application's transaction can roll it back. If a retry then succeeded, the application would
 * carry on and commit the second half of that transaction (O6). So the SQL stores tell `patientOnce` when it mustn't retry.
 */

const CHECKS = Symbol.for('pawl.once.sharingChecks');
const localChecks = new WeakMap<object, () => boolean>();

/**
 * The check of each store and of each of its methods. A further property on the store would break wrappers that loop over its keys.
 * The map is global, because a store from the CommonJS build can be passed to the ES modules. If the application has frozen
 * `globalThis`, each build only knows its own stores.
 */
function checks(): WeakMap<object, () => boolean> {
  const global = globalThis as { [CHECKS]?: WeakMap<object, () => boolean> };
  if (Object.isExtensible(global)) global[CHECKS] ??= localChecks;
  return global[CHECKS] ?? localChecks;
}

/** Registers the check that {@link mayShareTransaction} runs for this store. */
export function withSharingCheck<Store extends OnceStore>(mayShare: () => boolean, store: Store): Store {
  for (const part of [store, ...Object.values(store)]) checks().set(part, mayShare);
  return store;
}

/** The check for a store on a database server. On a single connection, a transaction could be open at any time. */
export function sharingOf(client: SqlHandle): () => boolean {
  return () => client.inTransaction !== false || client.isSingle === true || joinsTransaction(client);
}

/**
 * Whether the store's next statement may run in a transaction of the application. We recognize a copy or a proxy of our stores by
 * any method that it has kept. For other stores, the result is false.
 */
export function mayShareTransaction(store: OnceStore): boolean {
  // The descriptors have the original methods, even behind a tracing proxy.
  const methods = Object.values(Object.getOwnPropertyDescriptors(store)).map(({ value }) => value);
  const known = [store, store.finish, ...methods].find((part) => checks().has(part));
  return checks().get(known)?.() === true;
}
