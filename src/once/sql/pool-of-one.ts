import { isPoolOfOne } from '../../adapters/pool-size.ts';
import { type SqlHandle, serializeTransaction } from '../../adapters/sql.ts';
import { hasAutocommit, isInTransaction } from '../../database/own-write.ts';

/**
 * Makes a pool of one look like the single connection that it is. An application can send `BEGIN` through such a pool, and the
 * store's statements then join that transaction. Other clients are returned as they are.
 */
export function singleIfPoolOfOne(table: string, client: SqlHandle): SqlHandle {
  if (!isPoolOfOne(client)) return client;
  // On MySQL, beginning a transaction would commit the application's. Without `autocommit`, the probe would itself begin one.
  const isOpen = async () => (await hasAutocommit(table, client)) && isInTransaction(client);
  return {
    ...client,
    inTransaction: undefined,
    transaction: (body, guard) =>
      serializeTransaction(client.owner, isOpen, () => client.transaction(body, guard)),
  };
}
