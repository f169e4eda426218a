import type { Pool } from 'pg';
import { databaseError } from '../../adapters/errors.ts';
import { postgresHandle } from '../../database/postgres.ts';
import { loadPg } from '../../engines/driver.ts';
import { checkedPgParameters, urlForPg } from '../../engines/postgres/url.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { MarkerWatch } from '../marker.ts';
import { type Connections, type Database, limitTimeouts } from '../own/connections.ts';
import { DEFAULT_TABLE, tableOf } from '../sql/table.ts';
import { TIMEOUT_MS } from '../statement-queue.ts';
import { NO_SUCH_TABLE, postgresStoreOn } from './store.ts';
import { IS_BACKING_TABLE, markUsedSql, meansView, WAS_USED } from './table.ts';

const LIMITS = { connections: 5, starts: 3 };
/** The parameters with which an ORM chooses a schema. `pg` ignores them. */
const SCHEMA_PARAMETER = /^(?:schemas?|current_?schema|search_?path)$/i;
/** With these values, an ORM has the table where `pg` looks for it. */
const USUAL_SCHEMAS = /^(?:(?:"?\$user"?, *)?"?public"?(?:,|$)|$)/i;

/** @throws FenceUsageError, InvalidArgumentError */
export function postgresAt(address: UrlAddress, table: string | undefined): Database {
  const name = tableOf(table === undefined ? {} : { table });
  const parameters = checkedPgParameters('address', address);
  const ignored = parameters.names.find(
    (each) => SCHEMA_PARAMETER.test(each) && !USUAL_SCHEMAS.test(parameters.get(each)),
  );
  if (ignored !== undefined && !name.includes('.'))
    throw unclearTable(`pg ignores ${ignored}=${parameters.get(ignored)} in the connection string`);

  const open = async (isForCleanup: boolean): Promise<Connections> => {
    const forPg = new UrlParameters('address', await urlForPg('address', address));
    if (!isForCleanup) limitTimeouts(forPg, /^query_timeout$/);
    const pool = new (await loadPg()).Pool({
      connectionString: forPg.url,
      max: LIMITS.connections,
      connectionTimeoutMillis: TIMEOUT_MS,
      ...(!isForCleanup && { query_timeout: TIMEOUT_MS }),
      keepAlive: true,
      allowExitOnIdle: true,
    });
    // The pool replaces an idle connection that breaks. Without a listener, its error would end the process.
    pool.on('error', () => {});
    try {
      if (table === undefined && !isForCleanup) await checkOtherSchemas(pool);
      const store = postgresStoreOn(name, postgresHandle(name, pool), new MarkerWatch(name, true));
      return { store, end: () => pool.end() };
    } catch (error) {
      await pool.end().catch(() => {});
      throw error;
    }
  };
  return { limits: LIMITS, open };
}

/**
 * The application's client may have a `search_path` that the URL lacks. Then our table is missing, or has never had a record. If it
 * has had one, the other table belongs to another service, which must not stop our payments at the next restart.
 */
async function checkOtherSchemas(pool: Pool): Promise<void> {
  const { rows } = await pool.query(`SELECT concat(relnamespace::regnamespace, '.', relname) AS name,
      coalesce((SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('${DEFAULT_TABLE}')), current_schema()) AS own
    FROM pg_class
    WHERE relname = '${DEFAULT_TABLE}' AND relkind IN ('r', 'p', 'v') AND oid IS DISTINCT FROM to_regclass('${DEFAULT_TABLE}')
      AND (${IS_BACKING_TABLE} AND ${meansView(DEFAULT_TABLE)}) IS NOT TRUE ORDER BY 1 LIMIT 5`);
  if (rows.length === 0) return;
  const others = rows.map(({ name }) => name).join(', ');
  const error = unclearTable(
    `this connection would use ${rows[0].own ?? 'public'}.${DEFAULT_TABLE}, which has none, and the database also has ${others}`,
  );
  const { rowCount } = await pool
    .query(`SELECT FROM ${DEFAULT_TABLE} WHERE ${WAS_USED} LIMIT 1`)
    .catch((cause) => {
      throw databaseError(cause).code === NO_SUCH_TABLE ? error : cause;
    });
  if (rowCount === 0) throw error;
  // A read-only server or user can still list the runs.
  await pool.query(markUsedSql(DEFAULT_TABLE)).catch(() => {});
}

function unclearTable(why: string): FenceUsageError {
  return new FenceUsageError(
    DEFAULT_TABLE,
    `onceStore can't tell which table has your records, because ${why}. With the wrong one, old operations would run again. ` +
      "Name it with its schema, as in { table: 'shop.pawl_once' }. To find it, see docs/upgrading.md#move-once-to-a-separate-pool.",
  );
}
