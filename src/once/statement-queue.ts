import { EngineUnavailableError } from '../errors/index.ts';
import { type Clock, repeat, type Timer } from '../runtime/clock.ts';

/**
 * How long the server may be silent before calls fail. That doesn't cancel a statement, which keeps its server connection and can
 * still commit. So it is a last resort against dead connections, and longer than an ordinary stall.
 */
export const TIMEOUT_MS = 60_000;
/** The queue counts ticks instead of reading the time, so that a pause of this process isn't taken for the server's silence. */
const TICK_MS = 1000;

/** `results` is for all that concerns a run that has begun, such as its renewal. `starts` is also for reads. */
export type Lane = 'results' | 'starts';

export interface QueueLimits {
  /** How many calls may be sent at a time. */
  readonly connections: number;
  /** How many of those may be starts. The rest stay free for results, even if all starts wait for a locked row. */
  readonly starts: number;
  /** Whether a call that has been sent times out too. Otherwise, that is left to the driver. */
  readonly abandons: boolean;
}

interface Call {
  readonly lane: Lane;
  /** Since when it has been waiting without any sign of life from the server. */
  sinceTick: number;
  /** Lets it use its connection. */
  admit(): void;
  reject(error: Error): void;
}

/**
 * Decides which of a store's calls gets the next connection. A driver's own queue is FIFO, so in a burst, every operation would
 * happen before the first result is recorded. Here, results go first, and a call waits for as long as the server keeps responding.
 */
export class StatementQueue {
  readonly #clock: Clock;
  readonly #limits: QueueLimits;
  readonly #waiting: Record<Lane, Call[]> = { results: [], starts: [] };
  /** Includes the calls that have timed out, until their driver has given up too. */
  readonly #sent: Record<Lane, Set<Call>> = { results: new Set(), starts: new Set() };
  #timer: Timer | undefined;
  #tick = 0;
  #lastResponseTick = 0;

  constructor(clock: Clock, limits: QueueLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get isIdle(): boolean {
    return this.#timer === undefined;
  }

  /** Calls `send` when it is its turn, in the caller's async context. @throws EngineUnavailableError for a start that was never sent */
  run<T>(lane: Lane, send: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const call: Call = { lane, sinceTick: this.#tick, admit() {}, reject };
      const admitted = new Promise<void>((admit) => (call.admit = admit));
      const sendAndLeave = async () => {
        try {
          resolve(await send());
          this.#lastResponseTick = this.#tick;
        } catch (error) {
          reject(error);
        }
        this.#sent[lane].delete(call);
        this.#admit();
      };
      void admitted.then(sendAndLeave);
      this.#waiting[lane].push(call);
      this.#timer ??= repeat(this.#clock, TICK_MS, () => this.#expire());
      this.#admit();
    });
  }

  #admit(): void {
    const { results, starts } = this.#sent;
    while (results.size + starts.size < this.#limits.connections) {
      const call =
        this.#waiting.results.shift() ??
        (starts.size < this.#limits.starts ? this.#waiting.starts.shift() : undefined);
      if (call === undefined) break;
      call.sinceTick = Math.max(call.sinceTick, this.#lastResponseTick);
      this.#sent[call.lane].add(call);
      call.admit();
    }
    if (results.size + starts.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #expire(): void {
    this.#tick += 1;
    const isOver = (sinceTick: number) => (this.#tick - sinceTick) * TICK_MS >= TIMEOUT_MS;
    const silence = `has not responded for ${TIMEOUT_MS} ms`;
    const timedOut = () => Object.assign(new Error(`The database ${silence}`), { code: 'ETIMEDOUT' });
    const notSent = () =>
      new EngineUnavailableError(
        `The store of once ${silence}, so this call has sent nothing to it. Try again.`,
        'definite',
      );
    for (const lane of ['results', 'starts'] as const) {
      for (const { sinceTick, reject } of this.#sent[lane])
        if (this.#limits.abandons && isOver(sinceTick)) reject(timedOut());
      if (!isOver(this.#lastResponseTick)) continue;
      const waiting = this.#waiting[lane];
      const expired = waiting.splice(0, waiting.findLastIndex(({ sinceTick }) => isOver(sinceTick)) + 1);
      // A statement in the lane of results can follow a write of the same call.
      for (const { reject } of expired) reject(lane === 'starts' ? notSent() : timedOut());
    }
  }
}
