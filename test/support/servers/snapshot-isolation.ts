import { createConnection } from 'mysql2/promise';

/** MariaDB's error "Record has changed since last read". The server has then rolled back the whole transaction. */
export const RECORD_CHANGED = { errno: 1020 };

/** What a fence throws for that error, in a transaction that the application has begun. */
export const OLD_SNAPSHOT = { ...RECORD_CHANGED, code: 'PAWL_FENCE_BUSY' };

/**
 * Whether the server fails with {@link RECORD_CHANGED} when a transaction locks a row that has changed since its snapshot. That is
 * MariaDB's default from 11.6.2 on. MySQL has no such setting.
 */
export async function hasSnapshotIsolation(server: { readonly address: string }): Promise<boolean> {
  return (await snapshotIsolationOf(server)) === 'ON';
}

/** The value of that setting. If the server has it at all, a fence turns it on for its check. */
export async function snapshotIsolationOf({
  address,
}: {
  readonly address: string;
}): Promise<string | undefined> {
  const client = await createConnection(address);
  const [rows] = await client
    .query("SHOW VARIABLES LIKE 'innodb_snapshot_isolation'")
    .finally(() => client.end());
  return rows[0]?.Value;
}
