import type { OwnConnection, RedisHandle } from '../../adapters/redis.ts';
import type { Clock } from '../../clock.ts';
import { inTime } from '../failures.ts';
import { isFromReplica } from './failures.ts';

/**
 * Keeps the engine's calls on the primary. After a failover, the old primary may stay up as a replica, and drivers stay connected
 * to it. The engine then opens a connection of its own, which goes wherever the address points by then. It leaves the user's
 * connection alone, because that may be in a transaction.
 */
export class Primary {
  readonly #client: RedisHandle;
  readonly #clock: Clock;
  readonly #onMoved: () => void;
  #current: RedisHandle;
  #own: OwnConnection | undefined;
  #database: number | undefined;
  #moving: Promise<void> | undefined;
  #isNew = false;
  #closed = false;

  /** @param onMoved called when a new connection has worked for the first time. */
  constructor(client: RedisHandle, clock: Clock, onMoved: () => void) {
    this.#client = client;
    this.#current = client;
    this.#clock = clock;
    this.#onMoved = onMoved;
  }

  /** Calls `use`, and once more on a new connection if a replica refused it. @throws errors of the driver, or for a timeout. */
  async run<T>(use: (redis: RedisHandle) => Promise<T>): Promise<T> {
    for (let isRepeated = false; ; isRepeated = true) {
      if (this.#moving !== undefined) await this.#moving;
      const redis = this.#current;
      try {
        const answer = await inTime(this.#clock, use(redis));
        if (this.#isNew && redis === this.#current) {
          this.#isNew = false;
          this.#onMoved();
        }
        return answer;
      } catch (error) {
        const open = this.#client.openConnection;
        if (isRepeated || !isFromReplica(error) || open === undefined) throw error;
        if (redis === this.#current) this.#moving ??= this.#move(open);
      }
    }
  }

  close(): void {
    this.#closed = true;
    this.#own?.close();
  }

  async #move(open: NonNullable<RedisHandle['openConnection']>): Promise<void> {
    // The user may have chosen the database with SELECT. Also, all earlier calls on this connection are answered before this one.
    const said = await inTime(this.#clock, this.#current.send(['CLIENT', 'INFO'])).catch(() => '');
    const [, database] = / db=(\d+)/.exec(String(said)) ?? [];
    if (database !== undefined) this.#database ??= Number(database);
    this.#moving = undefined;
    if (this.#closed) return;
    this.#own?.close();
    this.#own = open(this.#database);
    this.#current = { ...this.#client, send: this.#own.send };
    this.#isNew = true;
  }
}
