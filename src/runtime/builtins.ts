/* Functions that Node 20 or another runtime lacks. A library must not add them to the globals of its user. */

/** A promise, and the functions that settle it. */
export interface Resolvers<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T | PromiseLike<T>) => void;
  readonly reject: (reason?: unknown) => void;
}

/** `Promise.withResolvers`. */
export function withResolvers<T>(): Resolvers<T> {
  let resolve!: Resolvers<T>['resolve'];
  let reject!: Resolvers<T>['reject'];
  const promise = new Promise<T>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  return { promise, resolve, reject };
}

/** `Map.groupBy`. */
export function groupBy<K, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  let index = 0;
  for (const item of items) {
    const key = keyOf(item, index++);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

/** `Error.isError`. Unlike `instanceof`, it recognizes errors from another realm, such as all of Node's own errors under Jest. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';
}

/** Disables an `AsyncLocalStorage`. Before Node 24, each one that is enabled slows every `await` of the process. */
export function disableStorage(storage: { disable(): void }): void {
  try {
    storage.disable();
  } catch {
    // workerd does not implement this, and does not need it.
  }
}

/**
 * Our own type for `require`, because the main entry point's declarations include this file and must compile without
 * `@types/node`.
 */
interface Require {
  (id: string): unknown;
  resolve(id: string): string;
  /** The modules that have been loaded, by their paths. */
  readonly cache?: object;
}

/** `createRequire`, hidden from bundlers. webpack would try to bundle all that the result might load, and fail or warn. */
export function requireFrom(file: string): Require {
  return process.getBuiltinModule('node:module').createRequire(file);
}

/** Whether this is workerd, the runtime of Cloudflare Workers. */
export function isWorkerd(): boolean {
  return 'WebSocketPair' in globalThis;
}
