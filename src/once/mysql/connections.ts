import type { Socket } from 'node:net';
import type { PoolConnection } from 'mysql2';
import { databaseError } from '../../adapters/errors.ts';
import type { Row, SqlStatements } from '../../adapters/sql.ts';
import { mysqlHandle } from '../../database/mysql.ts';
import { loadMysql2 } from '../../engines/driver.ts';
import { settingsForMysql2 } from '../../engines/mysql/url.ts';
import type { UrlAddress } from '../../input/address.ts';
import { turn } from '../../runtime/clock.ts';
import { type ConnectionOptions, type Connections, TIMEOUT_MS, withStore } from '../own/connections.ts';
import { tableOf } from '../sql/table.ts';
import { mysqlStoreOn } from './store.ts';

const MAX_CONNECTIONS = 10;
/** MySQL's error numbers for a read-only server. */
const READ_ONLY = [1290, 1792, 1836];

export async function openMysql({ url }: UrlAddress, options: ConnectionOptions): Promise<Connections> {
  const table = tableOf(options.table === undefined ? {} : { table: options.table });
  const pool = (await loadMysql2()).createPool({
    ...settingsForMysql2('address', url),
    connectionLimit: MAX_CONNECTIONS,
    // An option would take precedence over the URL's parameter.
    ...(!/[?&]connectTimeout=/.test(url) && { connectTimeout: TIMEOUT_MS }),
    multipleStatements: true,
  });
  const idle = new Set<PoolConnection>();
  pool.on('connection', (connection) => {
    const { stream } = connection as unknown as { stream: Socket };
    stream.on('close', () => idle.delete(connection));
    if (options.hasTimeout) closeWhenSilent(stream);
    // The driver sends this before any of the store's statements, none of which may run without it.
    connection.query('SET autocommit = 1', (error) => error && stream.destroy(error));
  });
  pool.on('acquire', (connection) => idle.delete(connection));
  pool.on('release', (connection) => idle.add(connection));

  const promised = pool.promise();
  const client = mysqlHandle(table, promised);
  // After a failover, the pool would stay with the old primary for as long as it is in use. `pg` closes such connections itself.
  const leaveIfReadOnly = (error: unknown): never => {
    if (READ_ONLY.includes(databaseError(error).errno)) for (const connection of idle) connection.destroy();
    throw error;
  };
  const rows = (text: string) => client.rows(text).catch(leaveIfReadOnly);
  const autocommitted: SqlStatements = {
    rows,
    change: (text) => client.change(text).catch(leaveIfReadOnly),
    lastRows: async (texts) => (await rows(texts.join(';\n'))).at(-1) as unknown as Row[],
  };
  return withStore(
    () => promised.end(),
    () => mysqlStoreOn(table, client, autocommitted),
  );
}

/** The pool of `mysql2` has no query timeout. */
function closeWhenSilent(stream: Socket): void {
  const bytes = () => stream.bytesRead + stream.bytesWritten;
  stream.setTimeout(TIMEOUT_MS).on('timeout', async () => {
    const before = bytes();
    // After a blocked event loop, a response may still be unread.
    await turn();
    if (bytes() === before)
      stream.destroy(
        Object.assign(new Error(`MySQL has not responded for ${TIMEOUT_MS} ms`), { code: 'ETIMEDOUT' }),
      );
  });
}
