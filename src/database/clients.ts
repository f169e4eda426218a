import { type Handle, handleOf, LIBRARIES } from '../adapters/list.ts';
import type { SqlDialect, SqlHandle } from '../adapters/sql.ts';
import { describeArgument } from '../errors/describe.ts';
import { FenceUsageError } from '../errors/fence-errors.ts';

/**
 * The handle for a user's client.
 *
 * @param fallback makes a handle for an object that no adapter knows
 * @throws FenceUsageError if Pawl cannot use the client
 */
export function handleFor(
  resource: string,
  client: unknown,
  fallback?: (client: unknown) => Handle | undefined,
): Handle {
  const handle = handleOf(client) ?? fallback?.(client);
  if (handle === undefined) {
    throw new FenceUsageError(
      resource,
      `Pawl needs a database client for "${resource}", but got ${typeof client === 'string' ? 'a string' : describeArgument(client)}. ` +
        `Pass the pool or client object itself, not a connection string, its settings or a promise. These libraries work: ${LIBRARIES}.`,
    );
  }
  if (handle.dialect !== 'unsupported') return handle;
  throw new FenceUsageError(resource, `Pawl cannot use this client for "${resource}". ${handle.reason}`);
}

/** Like {@link handleFor}, for a fence that speaks one dialect. */
export function sqlHandleFor(
  dialect: SqlDialect,
  resource: string,
  client: unknown,
  fallback?: (client: unknown) => SqlHandle | undefined,
): SqlHandle {
  const handle = handleFor(resource, client, fallback);
  if (handle.dialect === dialect) return handle as SqlHandle;
  throw new FenceUsageError(
    resource,
    `"${resource}" needs a ${dialect} client, but got a ${handle.dialect} client. Use the fence or once store that matches your database.`,
  );
}
