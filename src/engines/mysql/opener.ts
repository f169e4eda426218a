import type { Connection, ConnectionOptions, Pool, PoolOptions } from 'mysql2';
import { isWorkerd } from '../../runtime/builtins.ts';
import { loadMysql2 } from '../driver.ts';
import type { Settings } from './address.ts';
import { addTlsAdvice } from './optional-tls.ts';

/** Creates connections and pools with the same settings. Callers add their own limits and timeouts, which take precedence. */
export interface MysqlOpener {
  connection(own: ConnectionOptions): Connection;
  pool(own: PoolOptions): Pool;
}

/**
 * The only place where the locks, `onceStore` and the commands connect to MySQL.
 *
 * @param settings from `settingsForMysql2` for a connection string, or else those of the application's client.
 * @throws StoreUnusableError if `mysql2` isn't installed
 */
export async function mysqlOpener(settings: Settings): Promise<MysqlOpener> {
  const { createConnection, createPool } = await loadMysql2();
  // The driver compiles its row parsers with `new Function`, which workerd forbids.
  const common = { ...settings, ...(isWorkerd() && { disableEval: true }) };
  return {
    connection: (own) => createConnection({ ...common, ...own }),
    pool(own) {
      const pool = createPool({ ...common, ...own });
      // The pool only handles a connection's first error, and older versions report one whenever they destroy a connection with TLS.
      pool.on('connection', (connection) => connection.on('error', () => {}));
      // A pool's queries also get their connection through this method.
      const getConnection = pool.getConnection.bind(pool);
      pool.getConnection = (callback) =>
        getConnection((error, connection) => callback(error && addTlsAdvice(error), connection));
      return pool;
    },
  };
}
