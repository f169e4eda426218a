import { type Adapter, has } from './adapter.ts';
import type { SqlHandle } from './sql.ts';

/** What {@link adapt} needs to know of a client. */
export type SqlClientDescription<Tx> = Omit<SqlHandle<Tx>, 'owner' | 'inTransaction'> &
  Partial<Pick<SqlHandle, 'owner' | 'inTransaction'>>;

/** A client that {@link adapt} has made. */
export interface AdaptedClient<Tx = unknown> {
  readonly pawlHandle: SqlHandle<Tx>;
}

/**
 * Makes a client of any SQL library usable with `lease.transaction`, `lease.fence`, the fences, `once` and conditional writes.
 * Call it once for each client, and keep the result. For `lease.fence`, describe the open transaction, with `inTransaction: true`.
 *
 * @throws TypeError if the dialect is unknown, or a method is missing
 */
export function adapt<Tx>(client: SqlClientDescription<Tx>): AdaptedClient<Tx> {
  if (
    !has(client, 'rows', 'change', 'transaction') ||
    !['postgres', 'mysql', 'sqlite'].includes(client.dialect)
  ) {
    throw new TypeError(
      'An adapter needs the dialect "postgres", "mysql" or "sqlite", and the methods rows, change and transaction.',
    );
  }
  const { owner = client, inTransaction = false } = client;
  return {
    pawlHandle: Object.create(client, { owner: { value: owner }, inTransaction: { value: inTransaction } }),
  };
}

export const custom: Adapter<SqlHandle> = {
  name: 'your own (adapt of pawl/adapters)',
  open: (client) =>
    has(client) && 'pawlHandle' in client ? (client as AdaptedClient).pawlHandle : undefined,
};
