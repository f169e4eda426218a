import { type Adapter, has, overlay, unsupported } from './adapter.ts';
import {
  type Row,
  type SqlHandle,
  type SqlStatements,
  type SqlTransaction,
  type StatementGuard,
  serializeTransaction,
  type WithConnection,
} from './sql.ts';

/** A connection or pool from `mysql2/promise`, for MySQL and MariaDB. */
export interface MysqlClient {
  query(sql: string, values?: unknown[]): Promise<[unknown, ...unknown[]]>;
}

/** A connection that was taken from a pool. */
export interface MysqlPoolConnection extends MysqlClient {
  release(): void;
  destroy(): void;
}

/** A pool from `mysql2/promise`. */
export interface MysqlPool<C extends MysqlPoolConnection = MysqlPoolConnection> {
  getConnection(): Promise<C>;
}

/** A single connection from `mysql2/promise`. */
export interface MysqlConnection extends MysqlClient {
  beginTransaction(): Promise<void>;
}

export type Mysql2 = MysqlPool | MysqlConnection;

export type Mysql2Transaction<D> = D extends MysqlPool ? Awaited<ReturnType<D['getConnection']>> : D;

/** A pool or connection from mysql2's callback API. */
interface CallbackClient {
  readonly config?: {
    readonly stream?: unknown;
    readonly connectionConfig?: { readonly stream?: unknown; pool?: unknown };
  };
  promise(): MysqlClient & { end(): Promise<unknown> };
  on(event: 'error', listener: () => void): unknown;
}

interface Connection extends MysqlClient {
  /** The underlying connection from the callback API. */
  readonly connection?: CallbackClient & { readonly _pool?: CallbackClient | null };
  on?(event: 'error', listener: (error: Error) => void): unknown;
  off?(event: 'error', listener: (error: Error) => void): unknown;
}

/** Where a pool, a pool cluster and the result of `cluster.of()` keep their counterpart with callbacks. */
const POOL_PROPERTIES = ['pool', 'poolCluster', 'poolNamespace'];

export const mysql2: Adapter<SqlHandle> = {
  name: 'mysql2/promise',
  ended: /\bPROTOCOL_CONNECTION_LOST\b|when connection is in closed state/,
  // These come from `waitForConnections: false`, `queueLimit` and a cluster's `restoreNodeTimeout`. Version 3.0 has no codes for the
  // first two.
  unavailable: /No connections available\.|Queue limit reached\.|\bPOOL_NONEONLINE\b/,
  open(client) {
    if (has(client, 'promise', 'query')) {
      return unsupported(
        'This mysql2 client uses callbacks. Pass pool.promise(), or create it with "mysql2/promise".',
      );
    }
    if (has(client, 'query', 'batch', 'importFile')) {
      return unsupported(
        'This client is from the mariadb package, which Pawl only supports through Prisma, Knex and Sequelize. Pass a pool from mysql2/promise.',
      );
    }
    // Other libraries also have `getConnection`, but don't wrap a pool from the callback API.
    if (has<MysqlPool>(client, 'getConnection') && POOL_PROPERTIES.some((name) => name in client))
      return mysqlPool(client);
    return has<Connection>(client, 'query', 'beginTransaction', 'ping') ? mysqlConnection(client) : undefined;
  },
};

/** Creates the handle for anything that behaves like a `mysql2/promise` pool. */
export function mysqlPool(pool: MysqlPool): SqlHandle {
  const query: MysqlClient['query'] = async (text, values) => {
    const connection = await pool.getConnection();
    return connection.query(text, values).finally(() => connection.release());
  };
  const { pool: core, poolNamespace } = pool as { pool?: CallbackClient; poolNamespace?: object };
  const settings = core?.config?.connectionConfig;
  return {
    dialect: 'mysql',
    // Each call of `cluster.of()` returns a new wrapper around the same namespace.
    owner: poolNamespace ?? pool,
    inTransaction: false,
    ...statements({ query }),
    ...(settings ? { source: () => ({ settings }) } : {}),
    spare: spareLike(core),
    async transaction(body, guard) {
      const connection = await pool.getConnection();
      let isBroken = false;
      return transact(connection, body, guard, () => {
        isBroken = true;
      }).finally(() => (isBroken ? connection.destroy() : connection.release()));
    },
  };
}

/** The handle of anything that runs statements as a connection of `mysql2/promise` does. */
export function mysqlConnection(client: Connection): SqlHandle {
  const { _pool: pool, config: settings } = client.connection ?? {};
  const isOpen = async () => isInTransaction((await client.query('DO 0'))?.[0]) === true;
  return {
    dialect: 'mysql',
    owner: pool ?? client,
    inTransaction: undefined,
    isSingle: true,
    ...statements(client),
    ...(settings ? { source: () => ({ settings }) } : {}),
    spare: spareLike(pool ?? client.connection),
    transaction: (body, guard) =>
      serializeTransaction(client, isOpen, () => transact(client, body, guard, ignore)),
    ...(pool ? { outside: (text) => pool.promise().query(text) } : {}),
  };
}

function ignore(): void {}

/**
 * Opens a spare pool or connection with the same class and settings. That is impossible if the `stream` option is a single
 * socket rather than a factory.
 */
function spareLike(core: CallbackClient | undefined): WithConnection | undefined {
  const config = core?.config;
  if (config === undefined || typeof ((config.connectionConfig ?? config).stream || ignore) !== 'function')
    return undefined;
  return async (use) => {
    const other: CallbackClient = Reflect.construct((core as CallbackClient).constructor, [{ config }]);
    // A new pool sets `connectionConfig.pool` to itself. The application's pool shares that object, so we set it back. Its
    // settings would otherwise refer to a pool that we are about to close.
    if (config.connectionConfig?.pool === other) config.connectionConfig.pool = core;
    other.on('error', ignore);
    const client = other.promise();
    try {
      // This opens the connection, so that `use` decides as late as possible what to send.
      await client.query('DO 0');
      return await use((text) => client.query(text));
    } finally {
      client.end().catch(ignore);
    }
  };
}

/** Reads the "in transaction" flag from the server's response. A response with rows doesn't have it. */
function isInTransaction(response: unknown): boolean | undefined {
  const last = Array.isArray(response) ? response.at(-1) : response;
  const isHeader =
    typeof last?.serverStatus === 'number' && 'affectedRows' in last && 'warningStatus' in last;
  return isHeader ? (last.serverStatus & 1) === 1 : undefined;
}

function statements(client: MysqlClient): SqlStatements {
  type QueryResult = Row[] & { affectedRows?: number; insertId?: unknown };
  const query = async (text: string, values?: readonly unknown[]) =>
    (await client.query(text, values && [...values]))?.[0] as QueryResult;
  return {
    rows: query,
    change: async (text, values) => (await query(text, values))?.affectedRows ?? Number.NaN,
    insertId: async (text) => (await query(text))?.insertId,
  };
}

async function transact<T>(
  connection: Connection,
  body: (tx: unknown, inside: SqlTransaction) => Promise<T>,
  guard: StatementGuard,
  onBroken: () => void,
): Promise<T> {
  // Without a listener, a connection that breaks while no query runs would end the process.
  let lost: Error | undefined;
  const onLost = (error: Error) => {
    lost ??= error;
  };
  connection.on?.('error', onLost);
  const sendPast = (text: string) => connection.query(text);
  // The setting `completion_type` could begin another transaction, or close the connection.
  const end = (text: string) => guard.send(text, () => sendPast(`${text} AND NO CHAIN NO RELEASE`));
  try {
    const isWatched = isInTransaction((await connection.query('START TRANSACTION'))?.[0]) === true;
    const result = await body(guarded(connection, guard), { ...statements(connection), sendPast, isWatched });
    if (lost !== undefined) throw lost;
    await end('COMMIT');
    return result;
  } catch (error) {
    await end('ROLLBACK').catch(onBroken);
    throw error;
  } finally {
    connection.off?.('error', onLost);
  }
}

function guarded(connection: Connection, guard: StatementGuard): Connection {
  type Statement = string | { sql: string };
  const textOf = (statement: Statement) => (typeof statement === 'string' ? statement : statement?.sql) ?? '';
  const call = (object: object, method: string, args: unknown[]) =>
    Reflect.get(object, method).apply(object, args);
  const send = (text: string, object: object, method: string, args: unknown[]) =>
    guard.send(text, async () => {
      const response = await call(object, method, args);
      // A stored procedure can commit.
      if (isInTransaction(response?.[0]) === false) guard.ended();
      return response;
    });
  const rejectEnding = async () => guard.check('COMMIT');
  return overlay(connection, {
    query: (...args: [Statement]) => send(textOf(args[0]), connection, 'query', args),
    execute: (...args: [Statement]) => send(textOf(args[0]), connection, 'execute', args),
    async prepare(statement: Statement) {
      const text = textOf(statement);
      const prepared = await send(text, connection, 'prepare', [statement]);
      return overlay(prepared, { execute: (...args: unknown[]) => send(text, prepared, 'execute', args) });
    },
    beginTransaction: rejectEnding,
    commit: rejectEnding,
    rollback: rejectEnding,
    reset: rejectEnding,
    changeUser: rejectEnding,
    release: () => guard.check('ROLLBACK'),
  });
}
