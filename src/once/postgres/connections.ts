import { databaseError } from '../../adapters/errors.ts';
import { addUnref } from '../../adapters/pg.ts';
import { hasWire } from '../../adapters/pg-named-statements.ts';
import type { SqlHandle, SqlStatements } from '../../adapters/sql.ts';
import { postgresHandle } from '../../database/postgres.ts';
import { loadPg } from '../../engines/driver.ts';
import type { PostgresClient } from '../../engines/postgres/connection.ts';
import { checkedPgParameters, urlForPg } from '../../engines/postgres/url.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { mentionsTls } from '../../input/tls-parameters.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { MarkerWatch } from '../marker.ts';
import { type Connections, type Database, limitTimeouts, SQL_LIMITS } from '../own/connections.ts';
import { preferringTls } from '../own/preferred-tls.ts';
import { DEFAULT_TABLE, tableOf } from '../sql/table.ts';
import { type StatementQueue, TIMEOUT_MS } from '../statement-queue.ts';
import { ownSender } from './sender.ts';
import { NO_SUCH_TABLE, postgresStoreOn } from './store.ts';
import { IS_BACKING_TABLE, markUsedSql, meansView, WAS_USED } from './table.ts';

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

  const open = async (queue: StatementQueue, isForCleanup: boolean): Promise<Connections> => {
    const forPg = new UrlParameters('address', await urlForPg('address', address));
    if (!isForCleanup) limitTimeouts(forPg, /^query_timeout$/);
    const { Client, Pool } = await loadPg();
    const pool = new Pool({
      connectionString: forPg.url,
      max: SQL_LIMITS.connections,
      connectionTimeoutMillis: TIMEOUT_MS,
      ...(!isForCleanup && { query_timeout: TIMEOUT_MS }),
      keepAlive: true,
      allowExitOnIdle: true,
    });
    // The pool replaces an idle connection that breaks. Without a listener, its error would end the process.
    pool.on('error', () => {});
    pool.on('connect', (client) => addUnref(client as object));
    // This client never connects. It shows what the pool's clients will be like.
    const sample = new Client({ connectionString: forPg.url });
    const hasChosenTls = mentionsTls(forPg) || Boolean(sample.ssl || process.env.PGSSLMODE);
    const connect = () => pool.connect() as Promise<PostgresClient>;
    const sender = ownSender(
      hasChosenTls ? connect : preferringTls(pool.options, connect),
      queue,
      hasWire(sample),
    );
    const client: SqlHandle = {
      ...postgresHandle(name, pool),
      rows: (text) => sender.send('results', text),
      change: (text) => sender.send('results', text).then(() => Number.NaN),
    };
    try {
      if (table === undefined && !isForCleanup) await checkOtherSchemas(client);
      const store = postgresStoreOn(name, client, sender, new MarkerWatch(name, true));
      return { store, end: () => pool.end() };
    } catch (error) {
      // The pool would wait for a statement that has timed out.
      pool.end().catch(() => {});
      throw error;
    }
  };
  return { limits: SQL_LIMITS, open };
}

/**
 * The application's client may have a `search_path` that the URL lacks. Then our table is missing, or has never had a record. If it
 * has had one, the other table belongs to another service, which must not stop our payments at the next restart.
 */
async function checkOtherSchemas(client: SqlStatements): Promise<void> {
  const rows = await client.rows(`SELECT concat(relnamespace::regnamespace, '.', relname) AS name,
      coalesce((SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('${DEFAULT_TABLE}')), current_schema()) AS own
    FROM pg_class
    WHERE relname = '${DEFAULT_TABLE}' AND relkind IN ('r', 'p', 'v') AND oid IS DISTINCT FROM to_regclass('${DEFAULT_TABLE}')
      AND (${IS_BACKING_TABLE} AND ${meansView(DEFAULT_TABLE)}) IS NOT TRUE ORDER BY 1 LIMIT 5`);
  if (rows.length === 0) return;
  const others = rows.map(({ name }) => name).join(', ');
  const error = unclearTable(
    `this connection would use ${rows[0]?.own ?? 'public'}.${DEFAULT_TABLE}, which has none, and the database also has ${others}`,
  );
  const used = await client.rows(`SELECT FROM ${DEFAULT_TABLE} WHERE ${WAS_USED} LIMIT 1`).catch((cause) => {
    throw databaseError(cause).code === NO_SUCH_TABLE ? error : cause;
  });
  if (used.length === 0) throw error;
  // A read-only server or user can still list the runs.
  await client.change(markUsedSql(DEFAULT_TABLE)).catch(() => {});
}

function unclearTable(why: string): FenceUsageError {
  return new FenceUsageError(
    DEFAULT_TABLE,
    `onceStore can't tell which table has your records, because ${why}. With the wrong one, old operations would run again. ` +
      "Name it with its schema, as in { table: 'shop.pawl_once' }. To find it, see docs/upgrading.md#move-once-to-a-separate-pool.",
  );
}
