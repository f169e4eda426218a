import type { Driver } from '../../adapters/mongodb.ts';
import {
  type RunOutside,
  SPARE_TIMEOUT_MS,
  type SqlDialect,
  type WithConnection,
} from '../../adapters/sql.ts';
import type { Spares } from '../../fences/interruption.ts';
import type { ClientContext } from '../context.ts';

/**
 * Provides spare connections from which a transaction can be interrupted when `maxHoldMs` runs out. They are either the store's
 * own, or opened on demand with an engine's driver.
 */
export function sparesFor(db: unknown, context: ClientContext): Spares {
  return {
    sql({ dialect, spare, source }) {
      const run = runInStore(context, dialect);
      const inStore: WithConnection[] = run === undefined ? [] : [(use) => use(run)];
      if (dialect === 'mysql') return spare === undefined ? inStore : [];
      const opensWithPg = spare === undefined && source !== undefined;
      return [...(opensWithPg ? [withPg(db)] : []), ...inStore];
    },
    async mongodb(client, use) {
      const { ownClient } = await import('../../engines/mongodb/own-client.ts');
      const limits = { serverSelectionTimeoutMS: SPARE_TIMEOUT_MS, socketTimeoutMS: SPARE_TIMEOUT_MS };
      const own = ownClient(client as unknown as Parameters<typeof ownClient>[0], limits);
      await use(own as unknown as Driver).finally(() => own.close());
    },
  };
}

/** Runs a statement on one of the store's connections, if the store is a database of this dialect. */
export function runInStore({ sql }: ClientContext, dialect: SqlDialect): RunOutside | undefined {
  return sql?.dialect === dialect ? sql.run : undefined;
}

function withPg(db: unknown): WithConnection {
  return async (use) => {
    const pool = await (await import('../../engines/postgres/connection.ts')).ownPool(db);
    try {
      const client = await pool.connect();
      return await use((text) => client.query(text)).finally(() => client.release(true));
    } finally {
      await pool.end();
    }
  };
}
