import type { RedisArgument } from '../adapters/redis.ts';
import type { Bearer } from './bearer.ts';
import { FenceUsageError } from './errors.ts';
import type { MysqlPool } from './mysql/client.ts';
import type { ConnectionOf, PostgresConnection, PostgresPool } from './postgres/client.ts';
import type { RedisClient } from './redis/client.ts';
import type { SqliteDatabase } from './sqlite/client.ts';

/** A client of `postgres` (postgres.js). */
export interface PostgresJs {
  begin(...args: never[]): Promise<unknown>;
  unsafe(text: string): PromiseLike<unknown>;
}

/** A client of `pg`, `postgres`, `mysql2/promise`, `node:sqlite` or `better-sqlite3`. */
export type SqlDatabase = PostgresPool | PostgresConnection | PostgresJs | MysqlPool | SqliteDatabase;

/** A database client, or a Redis client of `ioredis` or `redis`. */
export type FencedDatabase = SqlDatabase | RedisClient;

/** The driver's own type for the connection that runs the transaction. */
export type TransactionOf<D> = D extends PostgresJs
  ? FirstArgument<D['begin']>
  : D extends MysqlPool
    ? Awaited<ReturnType<D['getConnection']>>
    : ConnectionOf<D>;

type FirstArgument<F> = F extends { (work: (sql: infer S) => unknown): unknown; (...args: never[]): unknown }
  ? S
  : never;

/** What the work of a transaction returns. For Redis, the work must return commands, which the fence then runs. */
export type WorkResult<D> = D extends PostgresJs
  ? unknown
  : D extends RedisClient
    ? RedisCommands | Promise<RedisCommands>
    : unknown;

type RedisCommands = readonly (readonly RedisArgument[])[];

export type Work<D, T> = (tx: TransactionOf<D>) => T & Finished<D, T>;

/** For SQLite, the compiler refuses an `async` function, because the work must be synchronous. */
type Finished<D, T> = D extends SqliteDatabase
  ? T extends PromiseLike<unknown>
    ? 'in SQLite the work is synchronous'
    : unknown
  : unknown;

/** What the transaction returns: the result of the work. For Redis, the answers to the commands. */
export type TransactionResult<D, T> = D extends PostgresJs
  ? Awaited<T>
  : D extends RedisClient
    ? unknown[]
    : Awaited<T>;

/** Where the fence stores its tokens: a `schema` in Postgres, a `table` in SQLite and MySQL, a key `prefix` in Redis. */
export type TokenPlace<D> = D extends PostgresJs | PostgresPool | PostgresConnection
  ? { readonly schema?: string }
  : D extends RedisClient
    ? { readonly prefix?: string }
    : { readonly table?: string };

/** A resource, and the token that its fence must check. */
export interface Check {
  readonly resource: string;
  readonly bearer: Bearer;
}

type AnyWork = (tx: unknown) => unknown;
type Run = (checks: readonly [Check, ...Check[]], work: AnyWork) => Promise<unknown>;

/** Keeps the fences of each database, because a fence remembers that its tables exist. */
const known = new WeakMap<object, Map<string, Run>>();

/**
 * Checks the tokens and runs `work`, in one transaction. It works with every supported database.
 *
 * @param checks must be sorted by resource. Otherwise two transactions could deadlock.
 * @param place where the fence stores its tokens, see {@link TokenPlace}
 * @throws errors of the fence for this database; FenceUsageError if `db` is not supported
 */
export async function fencedTransaction(
  db: unknown,
  checks: readonly [Check, ...Check[]],
  work: unknown,
  place: object = {},
): Promise<unknown> {
  const [{ resource }] = checks;
  if (typeof work !== 'function') {
    throw new FenceUsageError(resource, `The work of a transaction must be a function, but was ${work}.`);
  }
  const kind = KINDS.find(({ fits }) => fits(db));
  if (kind === undefined) throw noDatabase(resource, db);
  const wrong = Object.keys(place).find((option) => option !== kind.option);
  if (wrong !== undefined) {
    throw new FenceUsageError(
      resource,
      `A transaction has no option "${wrong}" here; it has "${kind.option}".`,
    );
  }
  const runs = known.get(db as object) ?? new Map<string, Run>();
  known.set(db as object, runs);
  const key = JSON.stringify(place);
  const run = runs.get(key) ?? (await kind.open(db as never, place));
  runs.set(key, run);
  return run(checks, work as AnyWork);
}

interface Kind {
  readonly option: string;
  fits(db: unknown): boolean;
  open(db: never, place: object): Promise<Run>;
}

/** The supported databases. The code of each fence is loaded on first use. */
const KINDS: readonly Kind[] = [
  {
    // If `sql` has a method `savepoint`, its transaction is already open. Then the check of the token would not come first.
    fits: (db) => typeof db === 'function' && has(db, 'begin', 'unsafe') && !has(db, 'savepoint'),
    option: 'schema',
    open: async (
      sql: { begin(options: string, work: (tx: PostgresJs) => unknown): Promise<unknown> },
      place,
    ) => {
      const { postgresFence } = await import('./postgres/fence.ts');
      const { commitFailure, failureBeforeCommit } = await import('./postgres/client.ts');
      const fence = postgresFence(place);
      return async (checks, work) => {
        let isCommitting = false;
        try {
          return await sql.begin('ISOLATION LEVEL READ COMMITTED', async (tx) => {
            const client = { query: async (text: string) => tx.unsafe(text) };
            for (const { resource, bearer } of checks) await fence.fenced(client, resource, bearer);
            const result = await work(tx);
            isCommitting = true;
            return result;
          });
        } catch (error) {
          const failure = isCommitting ? commitFailure : failureBeforeCommit;
          throw failure(checks[0].resource, error);
        }
      };
    },
  },
  {
    // Accept only a pool or client of `pg`. Other objects with `query` may run each statement on another connection.
    fits: (db) => has(db, 'query', 'connect') && (has(db, 'getTypeParser') || 'totalCount' in (db as object)),
    option: 'schema',
    open: async (db: PostgresPool, place) => {
      // If an idle connection breaks, the pool replaces it. Without a listener, the error event would end the process.
      db.on?.('error', () => {});
      const { postgresFence } = await import('./postgres/fence.ts');
      const fence = postgresFence(place);
      return ([{ resource, bearer }, ...others], work) =>
        fence.transaction(db, resource, bearer, async (client) => {
          for (const other of others) await fence.fenced(client, other.resource, other.bearer);
          return work(client);
        });
    },
  },
  {
    fits: (db) => has(db, 'getConnection') && !has(db, 'promise'),
    option: 'table',
    open: async (db: MysqlPool, place) => {
      const { mysqlFence } = await import('./mysql/fence.ts');
      const fence = mysqlFence(place);
      return ([{ resource, bearer }, ...others], work) =>
        fence.transaction(db, resource, bearer, async (connection) => {
          for (const other of others) await fence.fenced(connection, other.resource, other.bearer);
          return work(connection);
        });
    },
  },
  {
    fits: (db) => has(db, 'prepare', 'exec'),
    option: 'table',
    open: async (db: SqliteDatabase, place) => {
      const { checkSynchronous } = await import('./bearer.ts');
      const { sqliteFence } = await import('./sqlite/fence.ts');
      const fence = sqliteFence(db, place);
      return async ([{ resource, bearer }, ...others], work) => {
        checkSynchronous(resource, work);
        return fence.transaction(resource, bearer, () => {
          for (const other of others) fence.check(other.resource, other.bearer);
          return work(db);
        });
      };
    },
  },
  {
    // Check for an object first, because every function has a method `call`.
    fits: (db) => typeof db === 'object' && (has(db, 'call') || has(db, 'sendCommand')),
    option: 'prefix',
    open: async (redis: RedisClient, place) => {
      const { redisFence } = await import('./redis/fence.ts');
      const fence = redisFence(redis, place);
      return async ([{ resource, bearer }, ...others], work) => {
        if (others.length > 0) throw oneInRedis(resource);
        await fence.raise(resource, bearer);
        return fence.commands(resource, bearer, (await work(redis)) as never);
      };
    },
  },
];

function has(db: unknown, ...methods: string[]): boolean {
  if ((typeof db !== 'object' && typeof db !== 'function') || db === null) return false;
  return methods.every((method) => typeof (db as Record<string, unknown>)[method] === 'function');
}

function oneInRedis(resource: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    'A fence in Redis can check only one token, but these are several locks. Use one lock for data that you write together.',
  );
}

function noDatabase(resource: string, db: unknown): FenceUsageError {
  const advice = has(db, 'getConnection')
    ? 'This pool of mysql2 uses callbacks. Pass pool.promise(), or create it with "mysql2/promise".'
    : 'With a query builder, call the fence in its transaction, as shown in docs/fences-by-hand.md.';
  return new FenceUsageError(
    resource,
    `A transaction on "${resource}" needs a Pool or Client of pg, a client of postgres, a pool of mysql2/promise, a DatabaseSync of node:sqlite, ` +
      `or a client of ioredis or redis, but was given ${db === null ? 'null' : typeof db}. ${advice}`,
  );
}
