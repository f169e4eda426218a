import { type Handle, handleOf, LIBRARIES } from '../adapters/list.ts';
import type { SqlDialect, SqlHandle } from '../adapters/sql.ts';
import { FenceUsageError } from './errors.ts';

/**
 * The handle for a user's client.
 *
 * @param otherwise makes a handle for an object that no adapter knows
 * @throws FenceUsageError if Pawl cannot use the client
 */
export function handleFor(
  resource: string,
  client: unknown,
  otherwise?: (client: unknown) => Handle | undefined,
): Handle {
  const handle = handleOf(client) ?? otherwise?.(client);
  if (handle === undefined) {
    throw new FenceUsageError(
      resource,
      `"${resource}" needs a database client, but was given ${client === null ? 'null' : typeof client}. These libraries work: ${LIBRARIES}.`,
    );
  }
  if (handle.dialect !== 'unsupported') return handle;
  throw new FenceUsageError(resource, `"${resource}" cannot use this client. ${handle.reason}`);
}

/** Like {@link handleFor}, for a fence that speaks one dialect. */
export function sqlHandleFor(
  dialect: SqlDialect,
  resource: string,
  client: unknown,
  otherwise?: (client: unknown) => SqlHandle | undefined,
): SqlHandle {
  const handle = handleFor(resource, client, otherwise);
  if (handle.dialect === dialect) return handle as SqlHandle;
  throw new FenceUsageError(
    resource,
    `"${resource}" needs a client of ${dialect}, but got one of ${handle.dialect}.`,
  );
}
