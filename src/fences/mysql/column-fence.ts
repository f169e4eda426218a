import type { MysqlClient } from '../../adapters/mysql2.ts';
import { identifier } from '../../database/mysql.ts';
import { checkResource } from '../../database/resource-name.ts';
import { checkFenceOptions } from '../../errors/unknown-option.ts';
import { type Bearer, claimOf } from '../bearer.ts';
import { highestInColumn, settleColumn } from '../sql.ts';

/** SQL fragments for your own `UPDATE` of one row. They make it write nothing if the row already has a higher token. */
export interface ColumnFence {
  /** Add this to the `SET` clause to store the token. It contains one `?` for {@link token}. */
  readonly set: string;
  /** Add this to the `WHERE` clause to skip a row that has a higher token. It contains one `?` for {@link token}. */
  readonly where: string;
  /** The value for the `?` in {@link set}, and for the `?` in {@link where}. */
  readonly token: string;
  /**
   * Call this after each `UPDATE`. If nothing was written, it runs a query to find out whether your token was stale or
   * the row doesn't exist.
   *
   * @param written the `affectedRows` of the `UPDATE`. If you have turned off the driver's `FOUND_ROWS` flag, MySQL
   *   doesn't count a row that already had the new values.
   * @param from what follows `FROM` in a query for the same row, without {@link where}, such as `invoice WHERE id = ?`
   * @param values the values for each `?` in `from`
   * @returns true if the row was written, or false if it doesn't exist
   * @throws StaleTokenError if the row has a higher token
   */
  settle(client: MysqlClient, written: number, from: string, values: readonly unknown[]): Promise<boolean>;
}

/**
 * Creates a fence for a single statement of the form `UPDATE t SET …, <set> WHERE id = ? AND <where>`. Each row stores
 * its own highest token in a `BIGINT` column, so you need neither a transaction nor a separate table.
 *
 * All writers of the table must use this column. `lease.transaction` keeps its tokens elsewhere, so mixing the two loses
 * updates.
 *
 * @param options `column` is the name of that column. Default: `fence`.
 * @throws MissingTokenError, InvalidTokenError, FenceUsageError
 */
export function columnFence(
  resource: string,
  bearer: Bearer,
  options: { readonly column?: string } = {},
): ColumnFence {
  checkResource(resource);
  checkFenceOptions(resource, options, { column: 'string' });
  const claim = claimOf(resource, bearer);
  const name = identifier(options.column ?? 'fence');
  return {
    set: `${name} = CAST(? AS SIGNED)`,
    where: `COALESCE(${name}, 0) <= CAST(? AS SIGNED)`,
    token: claim.token.toString(),
    settle: (client, written, from, values) =>
      settleColumn(resource, claim, written, async () => {
        // `FOR UPDATE` reads the newest version of the row. Without it, MySQL could return an older version to this transaction.
        const sql = `SELECT CAST(COALESCE(${name}, 0) AS CHAR) AS highest FROM ${from} LIMIT 1 FOR UPDATE`;
        const [rows] = await client.query(sql, [...values]);
        return highestInColumn(rows as { highest: string | null }[]);
      }),
  };
}
