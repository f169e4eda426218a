import { loadPackage } from '../packages.ts';
import type { OpenPeer } from './peer.ts';

/** Most connections of the pool. Postgres allows 100 by default, so some stay free. */
const MOST_CONNECTIONS = 90;

interface Connection {
  query(query: {
    readonly name: string;
    readonly text: string;
    readonly values: readonly string[];
  }): Promise<unknown>;
  on(event: 'error', listener: () => void): unknown;
  off(event: 'error', listener: () => void): unknown;
  /** @param destroy whether to close the connection instead of using it again */
  release(destroy?: boolean): void;
}

interface Pg {
  readonly default: {
    readonly Pool: new (options: {
      readonly host: string;
      readonly port: number;
      readonly user: string;
      readonly database: string;
      readonly max: number;
    }) => {
      connect(): Promise<Connection>;
      on(event: 'error', listener: () => void): unknown;
      end(): Promise<void>;
    };
  };
}

/**
 * The advisory locks of Postgres, with the npm package `pg`. Each holder and each waiter keeps a connection. There is no TTL: a
 * lock ends with its connection.
 */
export const advisoryLocks: OpenPeer = async ([port = 0]) => {
  const { Pool } = (await loadPackage<Pg>('pg')).default;
  const pool = new Pool({
    host: '127.0.0.1',
    port,
    user: 'postgres',
    database: 'postgres',
    max: MOST_CONNECTIONS,
  });
  pool.on('error', ignore);
  return {
    acquire: async (lock) => {
      const connection = await pool.connect();
      const call = async (name: string) => {
        try {
          await connection.query({ name, text: `SELECT ${name}(hashtextextended($1, 0))`, values: [lock] });
        } catch (error) {
          connection.release(true);
          throw error;
        }
      };
      connection.on('error', ignore);
      await call('pg_advisory_lock');
      return async () => {
        await call('pg_advisory_unlock');
        connection.off('error', ignore);
        connection.release();
      };
    },
    close: () => pool.end(),
  };
};

/** Ignores the error event of a lost connection. The next query on the connection fails and reports the error. */
function ignore(): void {}
