import type { Clock } from '../../clock.ts';
import { messageOf } from '../failures.ts';
import { cancelStatement } from './cancel.ts';
import type { OwnPool, PostgresClient } from './connection.ts';
import { codeOf, isTimeout, leavesUsable, NotConnectedError, READ_ONLY } from './failures.ts';

/**
 * Lends the connections of the engine's pool, and replaces those that have failed.
 *
 * After a failover, the old primary may stay up as a read-only server. If one connection shows this, all connections are replaced.
 * The new ones go wherever the address points by then.
 */
export class Connections {
  readonly #pool: OwnPool;
  readonly #clock: Clock;
  /** Counts how often all connections were replaced. */
  #generation = 0;
  readonly #generationOf = new WeakMap<PostgresClient, number>();
  /** Called when all connections must be replaced. Whoever keeps one must give it up. */
  onOutdated = (): void => {};

  constructor(pool: OwnPool, clock: Clock) {
    this.#pool = pool;
    this.#clock = clock;
  }

  /** Takes a connection. Give it back with its `release`, or with {@link discard}. @throws NotConnectedError */
  async take(): Promise<PostgresClient> {
    for (;;) {
      let client: PostgresClient;
      try {
        client = await this.#pool.connect();
      } catch (cause) {
        throw new NotConnectedError(messageOf(cause), { cause });
      }
      const generation = this.#generationOf.get(client);
      if (generation === undefined) this.#generationOf.set(client, this.#generation);
      if (generation === undefined || generation === this.#generation) return client;
      client.release(true);
    }
  }

  /** Runs one statement on any free connection. @throws NotConnectedError, or the error of `pg`. */
  async query(text: string, values?: unknown[]): Promise<unknown[]> {
    const client = await this.take();
    try {
      const { rows } = await client.query(text, values);
      client.release();
      return rows;
    } catch (error) {
      if (leavesUsable(error)) client.release();
      else this.discard(client, error);
      throw error;
    }
  }

  /**
   * Closes a connection. If its statement still runs in the server, the connection keeps its place in the pool until the statement
   * is cancelled. So the engine never has more backends than the pool allows.
   *
   * @param error how the last statement failed.
   */
  discard(client: PostgresClient, error?: unknown): void {
    const close = () => client.release(true);
    if (isTimeout(error)) void cancelStatement(client, this.#pool.options.stream, this.#clock).then(close);
    else close();
    if (codeOf(error) === READ_ONLY && this.#generationOf.get(client) === this.#generation) {
      this.#generation += 1;
      this.onOutdated();
    }
  }

  /** Closes the connections when their statements have finished. */
  end(): Promise<void> {
    return this.#pool.end();
  }
}
