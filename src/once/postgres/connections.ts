import type { Pool } from 'pg';
import { databaseError } from '../../adapters/errors.ts';
import { loadPg } from '../../engines/driver.ts';
import { urlForPg } from '../../engines/postgres/url.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { warnOnce } from '../../runtime/warnings.ts';
import { type ConnectionOptions, type Connections, TIMEOUT_MS, withStore } from '../own/connections.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';
import { NO_SUCH_TABLE, postgresOnceStore } from './store.ts';
import { IS_BACKING_TABLE, meansView } from './table.ts';

const MAX_CONNECTIONS = 5;
/** A parameter with which an ORM chooses another schema than `public`. `pg` ignores it. */
const SCHEMA_PARAMETER = /[?&]((?:schemas?|current_?schema|search_?path)=(?!public(?:&|$))[^&]+)/i;

export async function openPostgres(
  address: UrlAddress,
  { table, hasTimeout }: ConnectionOptions,
): Promise<Connections> {
  const ignored = SCHEMA_PARAMETER.exec(address.url)?.[1];
  if (ignored !== undefined && !table?.includes('.'))
    throw unclearTable(`pg ignores ${ignored} in the connection string`);
  const connectionString = await urlForPg('address', address);
  const pool = new (await loadPg()).Pool({
    connectionString,
    max: MAX_CONNECTIONS,
    connectionTimeoutMillis: TIMEOUT_MS,
    ...(hasTimeout && { query_timeout: TIMEOUT_MS }),
    keepAlive: true,
    allowExitOnIdle: true,
  });
  // The pool replaces an idle connection that breaks. Without a listener, its error would end the process.
  pool.on('error', () => {});
  return withStore(
    () => pool.end(),
    async () => {
      if (table === undefined) await checkOtherSchemas(pool);
      return postgresOnceStore(pool, table === undefined ? {} : { table });
    },
  );
}

/** The application's client may have a `search_path` that the URL lacks. Then our table is missing, or nobody has used it. */
async function checkOtherSchemas(pool: Pool): Promise<void> {
  const { rows } =
    await pool.query(`SELECT concat(relnamespace::regnamespace, '.', relname) AS name FROM pg_class
    WHERE relname = '${DEFAULT_TABLE}' AND relkind IN ('r', 'p', 'v') AND oid IS DISTINCT FROM to_regclass('${DEFAULT_TABLE}')
      AND (${IS_BACKING_TABLE} AND ${meansView(DEFAULT_TABLE)}) IS NOT TRUE ORDER BY 1 LIMIT 5`);
  if (rows.length === 0) return;
  const error = unclearTable(`the database also has ${rows.map(({ name }) => name).join(', ')}`);
  const { rowCount } = await pool
    .query(`SELECT FROM ${DEFAULT_TABLE} WHERE key <> '' LIMIT 1`)
    .catch((cause) => {
      throw databaseError(cause).code === NO_SUCH_TABLE ? error : cause;
    });
  if (rowCount === 0) throw error;
  // A table that another service adds later must not stop our payments at the next restart.
  warnOnce('PAWL_ONCE_RECORDS_GONE', error.message);
}

function unclearTable(why: string): FenceUsageError {
  return new FenceUsageError(
    DEFAULT_TABLE,
    `onceStore can't tell which table has your records, because ${why}. With the wrong one, old operations would run again. ` +
      "Name it with its schema, as in { table: 'shop.pawl_once' }. To find it, see docs/upgrading.md#move-once-to-a-separate-pool.",
  );
}
