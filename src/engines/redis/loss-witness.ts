import type { Clock } from '../../runtime/clock.ts';

/** What Redis reports about a store when the engine first reaches it, and whenever a session is opened or renewed. Each loss of data begins a new life. */
export interface Life {
  /** When this life began, in ms of the store's time, or "" if nobody has used the store yet. */
  readonly born: string;
  /** The server's replication ID, which changes in a restart and in a failover. */
  readonly server: string;
  /** The server's run ID, which only changes in a restart. Redis only reports it for a life that the engine doesn't know yet. */
  readonly run: string;
  /** The longest TTL that the store has seen, in ms. */
  readonly longestTtlMs: number;
  /** How often the server has run `FLUSHDB` or `FLUSHALL`. Redis only counts them for a life that the engine doesn't know yet. */
  readonly flushes: number;
}

/** Makes the store grant nothing until `forMs` after its loss. */
type Suspend = (forMs: number, isSameServer: boolean) => Promise<unknown>;

/** A server that is emptied more often than once in this many ms belongs to a test suite, which must not have to wait. */
const TEST_INTERVAL_MS = 30_000;

/**
 * Remembers an engine's store. An emptied store looks like a new one, so only an engine that has used it before can tell that
 * other processes may still be working under locks that it has forgotten.
 */
export class LossWitness {
  readonly #clock: Clock;
  readonly #suspend: Suspend;
  #known: Life | undefined;
  #sinceMs = 0;
  /** How often the store has been emptied since then, not counting restarts and failovers. */
  #emptied = 0;

  constructor(clock: Clock, suspend: Suspend) {
    this.#clock = clock;
    this.#suspend = suspend;
  }

  /** When the last life that this engine has seen began, or "". */
  get born(): string {
    return this.#known?.born ?? '';
  }

  /** Notes the life that the engine finds when it connects. Its response can arrive after that of a later call, and is then outdated. */
  meet(life: Life): void {
    if (this.#known !== undefined) return;
    this.#known = life;
    this.#sinceMs = this.#clock.sinceBootMs();
  }

  /**
   * Suspends the store if it has lost data. A new session must not be used before this has resolved.
   *
   * @throws the errors of `suspend`. The next call then tries again.
   */
  async see(life: Life): Promise<void> {
    // An unused store has simply been born since, unless its server has restarted. Others may have had locks in it by then.
    if (this.#known?.born === '' && this.#known.run === life.run) this.#known = undefined;
    const known = this.#known;
    if (known === undefined) return this.meet(life);
    const longestTtlMs = Math.max(known.longestTtlMs, life.longestTtlMs);
    if (life.born === known.born) {
      this.#known = { ...life, longestTtlMs, flushes: known.flushes };
      return;
    }
    const isSameServer = life.server === known.server;
    // A test that deletes its keys one by one leaves no flush to count.
    const emptied = this.#emptied + (isSameServer ? Math.max(1, life.flushes - known.flushes) : 0);
    if (!isSameServer || !this.#isTest(emptied)) await this.#suspend(longestTtlMs, isSameServer);
    this.#known = { ...life, longestTtlMs };
    this.#emptied = emptied;
  }

  /** The first two flushes count as one, because an operator may well repeat the command. */
  #isTest(emptied: number): boolean {
    return this.#clock.sinceBootMs() - this.#sinceMs < TEST_INTERVAL_MS * Math.max(1, emptied - 1);
  }
}
