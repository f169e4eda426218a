import { isError } from '../runtime/builtins.ts';
import type { Driver } from './mongodb.ts';

/** The driver identifies a lost or missing connection only by the error's name. */
const DISCONNECTED = /^Mongo\w*(Network|ServerSelection|PoolCleared)|^PoolCleared/;
/** The codes for a server that is shutting down. */
const SHUTDOWN = [91, 11600];
/** The codes for a write that was in progress when the primary stepped down. */
const STEPPED_DOWN = [189, 11602];
/** The codes for a command that has reached a member other than the primary, such as `NotWritablePrimary`. */
const NOT_PRIMARY = [10107, 13435, 13436];
/** The codes with which `mongos` says that it can't reach the primary of a shard. */
const SHARD_UNREACHABLE = [6, 7, 89, 133, 9001];

/** The `NOT_PRIMARY` errors that are worth a retry, because their client has no `directConnection` and will find the new primary. */
const primaryChanges = new WeakSet<Error>();

function hasCode(error: unknown, codes: readonly unknown[]): error is Error {
  return isError(error) && error.name.startsWith('Mongo') && 'code' in error && codes.includes(error.code);
}

/** Whether the connection to MongoDB was lost, or could not be opened. */
export function isMongodbDisconnected(error: unknown): boolean {
  return (isError(error) && DISCONNECTED.test(error.name)) || hasCode(error, SHUTDOWN);
}

/**
 * Tells {@link isMongodbFailover} which client an error came from, because the error itself doesn't say. After a step-down, most
 * clients send their next command to the new primary. One with `directConnection` stays on its member, which may be read-only for
 * good.
 */
export function noteClientOfError(error: unknown, client: Driver | undefined): void {
  const options = (client as { options?: { directConnection?: boolean } } | undefined)?.options;
  if (hasCode(error, NOT_PRIMARY) && options?.directConnection !== true) primaryChanges.add(error);
}

/** Whether a command has failed because the primary is changing, so that a later attempt can succeed. */
export function isMongodbFailover(error: unknown): boolean {
  return hasCode(error, [...STEPPED_DOWN, ...SHARD_UNREACHABLE]) || primaryChanges.has(error as Error);
}
