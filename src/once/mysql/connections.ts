import type { Socket } from 'node:net';
import type { PoolConnection } from 'mysql2';
import { databaseError } from '../../adapters/errors.ts';
import type { Row, SqlStatements } from '../../adapters/sql.ts';
import { mysqlHandle } from '../../database/mysql.ts';
import { loadMysql2 } from '../../engines/driver.ts';
import { settingsForMysql2 } from '../../engines/mysql/url.ts';
import { StoreUnusableError } from '../../errors/index.ts';
import type { UrlAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { turn } from '../../runtime/clock.ts';
import { type Connections, type Database, limitTimeouts } from '../own/connections.ts';
import { tableOf } from '../sql/table.ts';
import { TIMEOUT_MS } from '../statement-queue.ts';
import { mysqlStoreOn } from './store.ts';

const LIMITS = { connections: 10, starts: 7 };
/** MySQL's error numbers for a read-only server. */
const READ_ONLY = [1290, 1792, 1836];

/** @throws FenceUsageError, InvalidArgumentError */
export function mysqlAt({ url }: UrlAddress, table: string | undefined): Database {
  const name = tableOf(table === undefined ? {} : { table });
  try {
    settingsForMysql2('address', url);
  } catch (error) {
    // A certificate's file may be missing during a build, so that only fails the first call.
    if (!(error instanceof StoreUnusableError)) throw error;
  }
  const parameters = new UrlParameters('address', url);
  if (parameters.get('connectTimeout') === '') parameters.set('connectTimeout', String(TIMEOUT_MS));
  limitTimeouts(parameters, /^connectTimeout$/);
  return { limits: LIMITS, open: (isForCleanup) => open(parameters.url, name, isForCleanup) };
}

async function open(url: string, table: string, isForCleanup: boolean): Promise<Connections> {
  const pool = (await loadMysql2()).createPool({
    ...settingsForMysql2('address', url),
    // These take precedence over the URL's parameters, which are meant for the application's pool. With a lower `maxIdle`, a
    // timer of the pool would keep the process running.
    connectionLimit: LIMITS.connections,
    maxIdle: LIMITS.connections,
    waitForConnections: true,
    multipleStatements: true,
  });
  const idle = new Set<PoolConnection>();
  pool.on('connection', (connection) => {
    const socket = socketOf(connection);
    socket.on('close', () => idle.delete(connection));
    if (!isForCleanup) closeWhenSilent(socket);
    // The driver sends this before any of the store's statements, none of which may run without it.
    connection.query('SET autocommit = 1', (error) => error && socket.destroy(error));
  });
  pool.on('acquire', (connection) => {
    idle.delete(connection);
    socketOf(connection).ref();
  });
  pool.on('release', (connection) => {
    idle.add(connection);
    socketOf(connection).unref();
  });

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
  const end = () => {
    // Otherwise, the process could exit before the caller of `close` has continued.
    for (const connection of idle) socketOf(connection).ref();
    return promised.end();
  };
  return { store: mysqlStoreOn(table, client, autocommitted), end };
}

function socketOf(connection: PoolConnection): Socket {
  return (connection as unknown as { stream: Socket }).stream;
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
