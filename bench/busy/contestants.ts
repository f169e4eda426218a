/** The locks of the suite `busy`. Unlike those of the other suites, they limit how long a call waits. */
import { Redis } from 'ioredis';
import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { Mutex } from 'redis-semaphore';
import type { WithLock } from '../locks.ts';

/** A native lock occupies a connection for each waiter, so further calls wait in the pool. */
const POOL_SIZE = 4;

export interface ClientOptions {
  readonly url: string;
  readonly waitMs: number;
  readonly maxWaiters?: number;
  /** Makes Pawl's lock a semaphore. */
  readonly permits?: number;
}

export const PEERS: Record<string, (options: ClientOptions) => WithLock> = {
  'advisory lock': ({ url, waitMs }) => {
    const timeouts = { connectionTimeoutMillis: waitMs, lock_timeout: waitMs };
    const pool = new Pool({ connectionString: url, max: POOL_SIZE, ...timeouts });
    return async (name, callback) => {
      const client = await pool.connect();
      try {
        await client.query('SELECT pg_advisory_lock(hashtextextended($1, 0))', [name]);
        await callback();
        await client.query('SELECT pg_advisory_unlock(hashtextextended($1, 0))', [name]);
      } finally {
        client.release();
      }
    };
  },
  GET_LOCK: ({ url, waitMs }) => {
    const pool = createPool({ uri: url, connectionLimit: POOL_SIZE });
    return async (name, callback) => {
      const startMs = performance.now();
      const connection = await pool.getConnection();
      try {
        // This pool has no timeout of its own.
        if (performance.now() - startMs > waitMs) return;
        const [[{ granted }]] = await connection.query('SELECT GET_LOCK(?, ?) AS granted', [
          name,
          waitMs / 1000,
        ]);
        if (granted !== 1) return;
        await callback();
        await connection.query('SELECT RELEASE_LOCK(?)', [name]);
      } finally {
        connection.release();
      }
    };
  },
  'redis-semaphore': ({ url, waitMs }) => {
    const client = new Redis(url);
    return async (name, callback) => {
      const mutex = new Mutex(client, name, { acquireTimeout: waitMs });
      await mutex.acquire();
      await callback();
      await mutex.release();
    };
  },
};

/** Opens a client of Pawl. @param entry the URL of a release's main module */
export async function pawlClient(
  entry: string,
  { url, permits, ...settings }: ClientOptions,
  onOverloaded: () => void,
): Promise<WithLock> {
  const { connect } = await import(entry);
  const pawl = await connect(url, { log: ({ event }) => event === 'lockOverloaded' && onOverloaded() });
  if (permits !== undefined)
    return (name, callback) => pawl.semaphore(name, permits).withPermit(settings, callback);
  return (name, callback) => pawl.withLock(name, settings, callback);
}
