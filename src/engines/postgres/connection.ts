import type { Clock } from '../../clock.ts';
import { ANSWER_LIMIT_MS, messageOf } from '../failures.ts';
import { Reconnection } from '../reconnection.ts';
import { isRefusal, NotConnectedError } from './failures.ts';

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

/** Takes a connection from the pool. @throws NotConnectedError if this fails. */
export async function connect(pool: OwnPool): Promise<PostgresClient> {
  try {
    return await pool.connect();
  } catch (cause) {
    throw new NotConnectedError(messageOf(cause), { cause });
  }
}

function ignore(): void {}

interface Line {
  /** Runs a statement when all earlier statements on this connection have finished. The driver runs only one at a time. */
  readonly query: Query;
  /** Closes this connection. The next statement opens a new connection. */
  drop(): void;
}

/**
 * A connection that stays open. It receives notifications and runs urgent statements, such as renewals. So these statements never
 * wait for a free connection in the pool. If the connection breaks, Pawl opens a new one.
 */
export class KeptConnection {
  readonly #pool: OwnPool;
  readonly #channels = new Set<string>();
  readonly #onMessage: (channel: string, payload: string) => void;
  readonly #reconnection: Reconnection<Line>;
  #line: Line | undefined;
  #closed = false;

  /** @param onMessage called with each notification of a channel that {@link listen} has subscribed to. */
  constructor(pool: OwnPool, clock: Clock, onMessage: (channel: string, payload: string) => void) {
    this.#pool = pool;
    this.#onMessage = onMessage;
    this.#reconnection = new Reconnection({
      clock,
      open: () => this.#connect(),
      isNeeded: () => this.#channels.size > 0 && !this.#closed,
    });
  }

  /** Runs a statement on this connection. @throws NotConnectedError, or the error of `pg`. */
  async query(text: string, values: unknown[] = []): Promise<unknown[]> {
    if (this.#closed) throw new NotConnectedError('it was closed');
    const { query, drop } = await this.#reconnection.get();
    try {
      return await query(text, values);
    } catch (error) {
      if (!isRefusal(error)) drop();
      throw error;
    }
  }

  /** Subscribes to a channel. Resolves when the subscription is active. @param channel an SQL identifier. */
  async listen(channel: string): Promise<void> {
    this.#channels.add(channel);
    await this.query(`LISTEN ${channel}`);
  }

  async unlisten(channel: string): Promise<void> {
    this.#channels.delete(channel);
    await this.query(`UNLISTEN ${channel}`);
  }

  close(): void {
    this.#closed = true;
    this.#line?.drop();
  }

  async #connect(): Promise<Line> {
    const client = await connect(this.#pool);
    client.unref();
    let over = false;
    const drop = () => {
      if (over) return;
      over = true;
      client.release(true);
      this.#reconnection.lost();
    };
    client.on('error', drop);
    client.on('end', drop);
    client.on('notification', ({ channel, payload = '' }) => this.#onMessage(channel, payload));
    let last: Promise<unknown> = Promise.resolve();
    const query: Query = (text, values) => {
      const answer = last.then(async () => (await client.query(text, values)).rows);
      last = answer.catch(leaveToTheCaller);
      return answer;
    };
    for (const channel of this.#channels) query(`LISTEN ${channel}`).catch(leaveToTheCaller);
    this.#line = { query, drop };
    if (this.#closed) drop();
    return this.#line;
  }
}

/** Ignores an error. If the connection is broken, the next statement fails too or opens a new connection. */
function leaveToTheCaller(): void {}
