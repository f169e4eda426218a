import { ANSWER_LIMIT_MS } from '../failures.ts';

/**
 * A `Pool` of the package `pg` that the application has created. The interface lists only what Pawl uses, so users do not need
 * the types of `pg`.
 */
export interface PostgresPool {
  readonly options: object;
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
  on?(event: 'error', listener: (error: Error) => void): unknown;
}

/** A connection of the engine's own pool. */
export interface PostgresClient {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
  query(statement: { text: string; values: unknown[]; query_timeout: number }): Promise<{ rows: unknown[] }>;
  on(
    event: 'notification',
    listener: (notification: { channel: string; payload?: string | undefined }) => void,
  ): unknown;
  on(event: 'error' | 'end', listener: (error?: Error) => void): unknown;
  release(destroy?: boolean): void;
  /** Lets the process exit while the connection is open. */
  unref(): void;
}

export type Query = (text: string, values?: unknown[]) => Promise<unknown[]>;

/** The engine's private pool. The application does not use this pool. */
export interface OwnPool {
  readonly options: { readonly stream?: unknown };
  connect(): Promise<PostgresClient>;
  on(event: 'connect', listener: (client: PostgresClient) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  end(): Promise<void>;
}

/** The maximum number of connections that one engine opens. */
const MOST_CONNECTIONS = 5;

/**
 * Creates the engine's private pool, with the options of the application's pool. The two pools share no connections. Otherwise a
 * slow query of the application could delay the renewal or release of a lock.
 */
export function ownPool(pool: PostgresPool): OwnPool {
  // If an idle connection breaks, the application's pool replaces it. Without a listener, the error event would end the process.
  pool.on?.('error', ignore);
  const Pool = pool.constructor as new (options: object) => OwnPool;
  const options = pool.options as { readonly max?: number; readonly password?: unknown };
  const own = new Pool({
    ...options,
    // The spread above does not copy the password, because `pg` makes it non-enumerable.
    password: options.password,
    min: 0,
    max: Math.min(Math.max(options.max ?? MOST_CONNECTIONS, 2), MOST_CONNECTIONS),
    connectionTimeoutMillis: ANSWER_LIMIT_MS,
    query_timeout: ANSWER_LIMIT_MS,
    // An idle connection does not keep the process running, but a running statement does.
    allowExitOnIdle: true,
  });
  // If a connection breaks, the caller of the running statement gets the error. Without a listener, the error event would also
  // end the process.
  own.on('error', ignore);
  own.on('connect', (client) => client.on('error', ignore));
  return own;
}

function ignore(): void {}
