import { randomBytes } from 'node:crypto';
import { Pool, type PoolConfig } from 'pg';
import type { ConditionalWrite, Engine } from '../../../src/engines/engine.ts';
import { postgresEngine } from '../../../src/engines/postgres/index.ts';
import type { Clock } from '../../../src/runtime/clock.ts';
import type { Layout } from '../../releases/layouts.ts';
import { restore } from '../../releases/saved.ts';

/** A `PostgresDatabase`, or a `PostgresServer` with its default database. */
interface Database {
  readonly port: number;
  readonly name?: string;
}

/** Gives each test its own store in Postgres. At the end, it closes everything that the tests opened. */
export class PostgresFixture {
  readonly #database: Database;
  readonly #pools: Pool[] = [];
  readonly #engines: Engine[] = [];
  #stores = 0;

  constructor(database: Database) {
    this.#database = database;
  }

  async stop(): Promise<void> {
    for (const engine of this.#engines) await engine.close();
    for (const pool of this.#pools) await pool.end();
  }

  connect(settings: PoolConfig = {}): Pool {
    const { port, name = 'postgres' } = this.#database;
    const address = { host: '127.0.0.1', port, user: 'postgres', database: name };
    const pool = new Pool({ ...address, ...settings });
    pool.on('error', () => {});
    this.#pools.push(pool);
    return pool;
  }

  newStore(schema = `store_${this.#stores}`): Store {
    this.#stores += 1;
    const admin = this.connect();
    const address = `postgres://postgres@127.0.0.1:${this.#database.port}/${this.#database.name ?? 'postgres'}`;
    return {
      schema,
      admin,
      restore: (recipe, layout) =>
        restore(recipe, layout, { kind: 'postgres', address }, (sql) => sql.replace(/\bpawl\b/g, schema)),
      open: async (clock, pool = admin) => {
        const engine = await postgresEngine({ pool, schema, ...(clock && { clock }) });
        this.#engines.push(engine);
        return engine;
      },
    };
  }
}

/**
 * Restores an empty store of e9f8702, which has revision 0, or of another layout.
 * @returns the name of a database user who may use the store, but not alter its schema
 */
export async function restoreForAppUser(
  { admin, schema, restore }: Store,
  layout: Layout = 'e9f8702',
): Promise<string> {
  await restore('empty', layout);
  // Otherwise the old functions would take the restore for a failover, and let the versions jump.
  await admin.query(`UPDATE ${schema}.meta SET written_by = pg_postmaster_start_time()`);
  const user = `app_${randomBytes(6).toString('hex')}`;
  await admin.query(`CREATE ROLE ${user} LOGIN; GRANT USAGE ON SCHEMA ${schema} TO ${user};
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO ${user};
    GRANT USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA ${schema} TO ${user}`);
  return user;
}

export interface Store {
  readonly schema: string;
  /** A connection pool for the queries of the test itself. The pools of the engines have the same settings. */
  readonly admin: Pool;
  open(clock?: Clock, pool?: Pool): Promise<Engine>;
  /** Restores a saved store under this store's schema. */
  restore(recipe: string, layout: Layout): Promise<unknown>;
}

/** A write that changes nothing. It fails if one of these sessions is not alive. */
export function aliveCheck(...alive: string[]): ConditionalWrite {
  return { conditions: [], alive, puts: [], deletes: [], messages: [] };
}

export function put(key: string, ...alive: string[]): ConditionalWrite {
  return { ...aliveCheck(...alive), puts: [{ key, value: 'any' }] };
}
