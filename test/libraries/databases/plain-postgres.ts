import pg from 'pg';
import { beforeAll, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';

/** Only for statements that can't finish, so that a busy machine doesn't change the outcome. */
export const SHORT_TIMEOUT_MS = 50;

/** An empty database for the tests of one file, which Pawl never touches. */
export function plainPostgres() {
  const have = havePostgres();
  const database = new PostgresDatabase();
  beforeAll(async () => void (have && (await database.create())), 600_000);

  /** Returns a pool that ends with the test. */
  function pool(options = {}, Pool = pg.Pool) {
    const opened = new Pool({ connectionString: database.url, ...options }).on('error', () => {});
    onTestFinished(() => void opened.end().catch(() => {}));
    return opened;
  }

  return {
    have,
    url: () => database.url,
    pool,
    /** Returns a statement that waits until `unblock` is called. */
    async blocker() {
      const holder = pool({ max: 1, idleTimeoutMillis: 0 });
      await holder.query('SELECT pg_advisory_lock(pg_backend_pid())');
      const { rows } = await holder.query('SELECT pg_backend_pid() AS key');
      return {
        statement: `SELECT pg_advisory_xact_lock(${rows[0].key})`,
        unblock: () => holder.query('SELECT pg_advisory_unlock_all()'),
      };
    },
  };
}
