import { type Adapter, has } from './adapter.ts';
import { ignoreErrorEvents } from './pg.ts';
import type { SqlHandle, WithConnection } from './sql.ts';

/*
 * With its `connectionPool` option, Knex 3.3 borrows connections from the application's pool. It doesn't listen for their errors,
 * and it has no connection settings, so a connection that it opens itself goes to the driver's default database.
 */

/**
 * Keeps the loss of a borrowed connection from crashing the process. A `pg` pool repeats the error once it has the connection back.
 *
 * Relies on this test in `knex-assumptions.test.ts`:
 * - "doesn't listen for the errors of a connectionPool"
 *
 * Relies on this test in `pg-assumptions.test.ts`:
 * - "only listens for errors of idle connections, and repeats them"
 */
export function muteExternalPool(pool: object | undefined, connection: unknown): void {
  if (!pool) return;
  ignoreErrorEvents(pool);
  ignoreErrorEvents(connection as object);
}

/**
 * Opens spare connections to the pool's database.
 *
 * Relies on this test in `knex-assumptions.test.ts`:
 * - "has no connection settings with a connectionPool"
 *
 * @param borrowed returns one of the pool's connections. We copy its settings if the pool has none, as with a pool from `tarn`.
 */
export function spareOfExternalPool(
  pool: object,
  borrowed: () => Promise<unknown> | undefined,
  openDriver: Parameters<Adapter<SqlHandle>['open']>[1],
): WithConnection {
  const spareOf = (driver: unknown) => {
    const withPromises = has<{ promise(): unknown }>(driver, 'promise') ? driver.promise() : driver;
    return (openDriver(withPromises) as SqlHandle | undefined)?.spare;
  };
  return async (use) => {
    const spare = spareOf(pool) ?? spareOf(await borrowed());
    if (spare === undefined)
      throw new Error(
        `Pawl can't read the settings of Knex's "connectionPool". Run "pawl migrate" on its database.`,
      );
    return spare(use);
  };
}
