import { createHash, randomUUID } from 'node:crypto';
import type { Engine } from '../engines/engine.ts';
import { isLocalStore } from '../engines/setup-checks.ts';
import { type Clock, type Timer, within } from '../runtime/clock.ts';

const KEY = 'store/id';
/** How often the record is read again, in ms. It can change if the store loses its data while another server starts. */
const REFRESH_MS = 2000;

/**
 * Identifies a shared database by a random record in it, so that clients can tell two databases of the same kind apart. SQLite
 * and memory don't need it, because their engines identify themselves.
 */
export class StoreId {
  readonly #engine: Engine;
  readonly #clock: Clock;
  #record: string | undefined;
  #timer: Timer | undefined;
  #isClosed = false;
  /** `undefined` until the store has responded. It stays the same during an outage. */
  value: string | undefined;

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Waits briefly for the first read, so that the server's first client already gets the ID. Never rejects. */
  async start(): Promise<void> {
    if (!isLocalStore(this.#engine)) await within(this.#clock, REFRESH_MS, this.#refresh());
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #refresh(): Promise<void> {
    try {
      this.#record = (await this.#read()) ?? (await this.#create()) ?? this.#record;
      // The ID goes into an HTTP header, so hashing keeps a damaged record from breaking responses.
      this.value = this.#record && createHash('sha256').update(this.#record).digest('hex').slice(0, 16);
    } catch {
      // The health checks report a store that fails, and the next refresh tries again.
    }
    if (!this.#isClosed)
      this.#timer = this.#clock.setTimer(REFRESH_MS, () => void this.#refresh(), { keepProcess: false });
  }

  async #read(): Promise<string | undefined> {
    return (await this.#engine.read({ keys: [KEY], ranges: [] })).entries.get(KEY)?.value;
  }

  /** A store that was emptied gets its old ID back, because clients would otherwise reject it at their next failover. */
  async #create(): Promise<string | undefined> {
    const puts = [{ key: KEY, value: this.#record ?? randomUUID() }];
    const conditions = [{ key: KEY, version: null }];
    await this.#engine.commit([{ conditions, alive: [], puts, deletes: [], messages: [] }]);
    return this.#read();
  }
}
