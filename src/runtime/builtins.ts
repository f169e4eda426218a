/* Small wrappers around built-ins that behave differently in some runtimes, test runners and bundlers. */

/**
 * Whether a value is an error. `instanceof` misses those of another realm, such as all of Node's own errors under Jest, and
 * `Error.isError` misses those that only inherit from `Error.prototype`.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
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
