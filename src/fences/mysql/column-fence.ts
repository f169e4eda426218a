import type { MysqlClient } from '../../adapters/mysql2.ts';
import { type Bearer, checkResource, claimOf } from '../bearer.ts';
import { highestInColumn, settleColumn } from '../sql.ts';
import { checkFenceOptions } from '../unknown-option.ts';
import { identifier } from './client.ts';

/** Parts for your own UPDATE of one row. With them, the UPDATE writes nothing if the row has a higher token. */
export interface ColumnFence {
  /** Put this into the SET clause. It stores the token. It contains one `?` for {@link token}. */
  readonly set: string;
  /** Put this into the WHERE clause. It is true unless the row has a higher token. It contains one `?` for {@link token}. */
  readonly where: string;
  /** The value for the `?` in {@link set}, and for the `?` in {@link where}. */
  readonly token: string;
  /**
   * Finds out why an UPDATE wrote nothing. Call this after each UPDATE. It sends a query only if `written` is 0.
   *
   * @param written `affectedRows` of the UPDATE. If you have switched off the driver's flag FOUND_ROWS, MySQL does not count a
   *   row that already had the new values.
   * @param from the part after FROM of a query for the same row, without {@link where}: `invoice WHERE id = ?`
   * @param values the values for each `?` in `from`
   * @returns true if the row was written, false if there is no such row
   * @throws StaleTokenError if the row has a higher token
   */
  settle(client: MysqlClient, written: number, from: string, values: readonly unknown[]): Promise<boolean>;
}

/**
 * Creates a fence for a single statement: `UPDATE t SET …, <set> WHERE id = ? AND <where>`. The row itself stores its highest
 * token, in a `BIGINT` column.
 *
 * @param options `column`: the name of this column. Default: `fence`.
 * @throws MissingTokenError, InvalidTokenError, FenceUsageError
 */
export function columnFence(
  resource: string,
  bearer: Bearer,
  options: { readonly column?: string } = {},
): ColumnFence {
  checkResource(resource);
  checkFenceOptions(resource, options, { column: 1 });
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
