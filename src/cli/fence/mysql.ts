import { loadMysql2 } from '../../engines/driver.ts';
import { settingsOfAddress } from '../../engines/mysql/address.ts';
import { mysqlFence } from '../../fences/mysql/index.ts';
import { DEFAULT_TABLE, firstToken } from '../../fences/sql.ts';
import { type GuardedDatabase, withoutGuards } from './guarded-database.ts';

/** Opens a database of MySQL or MariaDB, calls `work`, and closes it. */
export async function withMysql<T>(
  address: string,
  table = DEFAULT_TABLE,
  work: (database: GuardedDatabase) => Promise<T>,
): Promise<T> {
  const settings = settingsOfAddress('db', address);
  const fence = mysqlFence({ table });
  const { createPool } = await loadMysql2();
  const pool = createPool({ ...settings }).promise();
  try {
    return await work({
      ...withoutGuards('MySQL'),
      forget: (below) => fence.forget(pool, below),
      highest: async () => {
        await fence.migrate(pool);
        const [rows] = await pool.query(
          `SELECT CAST(COALESCE(MAX(token), 0) AS CHAR) AS highest FROM ${table} WHERE resource <> ''`,
        );
        return firstToken(table, rows as { highest: string }[]) ?? 0n;
      },
      reached: async () => {
        try {
          const [rows] = await pool.query(
            `SELECT CAST(COALESCE(MAX(token), 0) AS CHAR) AS highest FROM ${table}`,
          );
          return firstToken(table, rows as { highest: string }[]) ?? 0n;
        } catch (error) {
          if ((error as { code?: string }).code === 'ER_NO_SUCH_TABLE') return 0n;
          throw error;
        }
      },
      migrate: () => fence.migrate(pool),
      once: async () => (await import('../../fences/once/index.ts')).mysqlOnceStore(pool),
    });
  } finally {
    await pool.end().catch(() => {});
  }
}
