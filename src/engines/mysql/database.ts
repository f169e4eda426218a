import { type Clock, sleep } from '../../clock.ts';
import { ClosedError, StoreCorruptError } from '../../errors.ts';
import { type Rows, USUAL_IDLE_LIMIT } from './connection.ts';
import type { Connections, Lane } from './connections.ts';
import { DEADLOCK, errnoOf, isOutdated, toPawlError } from './failures.ts';
import { FORMAT, inspect } from './schema.ts';
import { IS_READ_ONLY, type Tables, WALL_MS } from './sql.ts';

/** The maximum number of retries of statements that MySQL has refused for a passing reason. */
const RETRIES = 10;

/**
 * Makes one transaction of the statements. They travel together, so a paused process keeps no row locked. Only a statement that
 * fails leaves the transaction open. If the process pauses just then, the short idle limit ends the connection.
 */
export function transaction(statements: readonly string[]): string[] {
  return ['SET wait_timeout = 2', 'START TRANSACTION', ...statements, 'COMMIT', USUAL_IDLE_LIMIT];
}

/** Runs the engine's statements. */
export class Database {
  readonly tables: Tables;
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #guard: string;
  #isClosed = false;

  constructor(connections: Connections, tables: Tables, clock: Clock) {
    this.tables = tables;
    this.#connections = connections;
    this.#clock = clock;
    // Outside a stored program, no statement raises an error on a condition. So this one adds 1 to the highest number. It also
    // stops reads, because a former primary may have outdated data.
    this.#guard = `SELECT MAX(correction_ms), ${WALL_MS} + MAX(correction_ms), ~0 + (COUNT(*) = 0 OR MAX(format) <> ${FORMAT} OR ${IS_READ_ONLY})
      INTO @correction, @now, @guard FROM ${tables.meta}`;
  }

  /**
   * Runs statements in one round trip, if the server is a primary and the tables have Pawl's format. They can use `@now`, the
   * store's time in ms, and `@correction`: see `store-clock.ts`. After a deadlock, all of them run again.
   *
   * @returns the rows of those statements that return rows.
   * @throws EngineUnavailableError, InvalidArgumentError, StoreVersionError, StoreCorruptError, ClosedError
   */
  async run(statements: readonly string[], lane?: Lane): Promise<Rows[]> {
    try {
      for (let retries = 0; ; retries += 1) {
        this.checkOpen();
        try {
          return await this.#connections.run([this.#guard, ...statements], lane);
        } catch (error) {
          if (retries === RETRIES) throw error;
          // The connections were replaced, and the address may point at the new primary by now.
          if (isOutdated(error)) await this.#checkAgain();
          else if (errnoOf(error) === DEADLOCK) await sleep(this.#clock, retries);
          else throw error;
        }
      }
    } catch (error) {
      throw toPawlError(error);
    }
  }

  checkOpen(): void {
    if (this.#isClosed) throw new ClosedError('The MySQL engine');
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#connections.close();
  }

  async #checkAgain(): Promise<void> {
    if (!(await inspect(this.#connections, this.tables)))
      throw new StoreCorruptError(`The table ${this.tables.meta}`, 'its row is missing');
  }
}
