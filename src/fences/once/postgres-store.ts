import { databaseError } from '../../adapters/errors.ts';
import type { OrmClient } from '../../adapters/list.ts';
import type { PostgresJs } from '../../adapters/postgres-js.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { preparingOnce } from '../../caches.ts';
import { FenceUsageError } from '../errors.ts';
import { checkFormat, formatComment } from '../format.ts';
import { postgresHandle } from '../postgres/client.ts';
import { firstText } from '../sql.ts';
import { checkOutsideTransaction, type OnceRow, onceStatements, stateOf } from './sql.ts';
import type { OnceStore, UnfinishedRun } from './store.ts';

/** A pool or client of `pg`. */
export interface OncePostgresDatabase {
  query(sql: string, values: unknown[]): Promise<{ rows: unknown[] }>;
}

/** Stores idempotency keys and their results in Postgres. */
export interface PostgresOnceStore extends OnceStore {
  /** Effects that started, but did not finish within `runMs`. They may have happened or not. */
  unfinished(): Promise<UnfinishedRun[]>;
  /** Deletes the records whose `keepMs` has passed. Call this regularly. */
  deleteExpired(): Promise<void>;
}

/** The error codes of Postgres if another connection creates the same table at the same time. */
const MADE_BY_ANOTHER = new Set(['23505', '42710', '42P07']);

/**
 * Creates a store for `once` in a Postgres table. The first use creates the table. All times come from the clock of the database.
 *
 * Pass a pool, an ORM, or a client without an open transaction. If a transaction rolled back, the record would be lost, although the
 * effect has happened.
 *
 * @param options `table`: the name of the table, with or without a schema. Default: `pawl_once`.
 * @throws FenceUsageError if the name of the table is invalid, or `db` is no client of Postgres
 */
export function postgresOnceStore(
  db: OncePostgresDatabase | PostgresJs | OrmClient,
  { table = 'pawl_once' }: { readonly table?: string } = {},
): PostgresOnceStore {
  const sql = onceStatements(table, '(extract(epoch from clock_timestamp()) * 1000)::bigint');
  const client = postgresHandle(table, db);
  checkOutsideTransaction(table, client);
  const prepare = preparingOnce(() => makeTable(client, table, sql.create));
  const rows = async <Row>(text: string, ...values: unknown[]): Promise<Row[]> => {
    await prepare();
    return (await client.rows(text, values)) as Row[];
  };
  return {
    async begin(key, run, options) {
      if (key.includes('\0')) {
        throw new FenceUsageError(
          key,
          'A key must not contain a NUL character, since Postgres cannot store it.',
        );
      }
      for (;;) {
        const values = [key, run, options.runMs, options.takeOver ? 1 : 0];
        const [begun] = await rows<{ runs: number }>(sql.begin, ...values);
        if (begun !== undefined) return { state: 'begun', repeat: begun.runs > 1 };
        const [row] = await rows<OnceRow>(sql.look, key);
        const found = stateOf(row, options);
        if (found !== undefined) return found;
      }
    },
    async finish(key, value, keepMs) {
      const [finished] = await rows<{ value: string | null }>(sql.finish, key, value, keepMs ?? null);
      const [row] = finished === undefined ? await rows<OnceRow>(sql.look, key) : [finished];
      return row?.value ?? '';
    },
    async forget(key, run) {
      await rows(sql.forget, key, run);
    },
    async giveUp(key, run) {
      await rows(sql.giveUp, key, run);
    },
    unfinished: () => rows<UnfinishedRun>(sql.unfinished),
    async deleteExpired() {
      await rows(sql.deleteExpired);
    },
  };
}

/** `IF NOT EXISTS` alone would need the right to create, even if the table exists. */
async function makeTable(client: SqlStatements, table: string, create: string): Promise<void> {
  const look = `SELECT coalesce(obj_description(oid, 'pg_class'), '') AS comment FROM pg_class WHERE oid = to_regclass('${table}')`;
  const comment = firstText(table, await client.rows(look));
  if (comment !== undefined) {
    checkFormat(table, comment);
    return;
  }
  try {
    await client.change(
      `DO $pawl$ BEGIN ${create}; COMMENT ON TABLE ${table} IS '${formatComment()}'; END $pawl$`,
    );
  } catch (error) {
    if (!MADE_BY_ANOTHER.has(databaseError(error).code)) throw error;
  }
}
