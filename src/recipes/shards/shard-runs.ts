import { randomInt } from 'node:crypto';
import { isPawlError, LeaseLostError } from '../../errors/index.ts';
import { isAbort } from '../../leases/finish-signal.ts';
import type { Lease } from '../../leases/lease.ts';
import { type HeldLock, userResult } from '../../leases/locks.ts';
import { OVERTIME_MS } from '../../leases/retries.ts';
import { type Clock, pause, within } from '../../runtime/clock.ts';

/** The first delay before a shard's callback restarts, in ms. It doubles each time, and gets up to 25% of jitter. */
const FIRST_BACKOFF_MS = 1000;
/** The longest restart delay, in ms. The backoff is reset once a callback has run for this long. */
const MAX_BACKOFF_MS = 60_000;

export interface ShardSettings {
  readonly clock: Clock;
  readonly finishMs: number;
  /** Asks for the lock of a shard, without waiting. */
  acquire(shard: string, isResting: boolean): Promise<HeldLock>;
  callback(lease: Lease, shard: string): unknown;
  report(error: unknown, shard: string): void;
}

interface Run {
  isGivenUp: boolean;
  isRunning: boolean;
  held: HeldLock | undefined;
}

/**
 * Manages one instance's shards: acquires them, restarts their callbacks after a failure, and gives them up. Its share is the
 * set of locks that it holds, including shards that are "resting" before a restart. If two instances both counted one free
 * shard as theirs, another would be left without an owner (R1).
 */
export class ShardRuns {
  readonly #settings: ShardSettings;
  /** The shards that count as this instance's share, oldest first. */
  readonly #kept = new Map<string, Run>();
  /** The shards in `#kept`, plus those that were given up but are still finishing. */
  readonly #busy = new Map<string, Promise<void>>();
  /** The backoff of each shard whose acquire was rejected, for example for lack of permission. */
  readonly #rejections = new Map<string, { readonly untilMs: number; readonly backoffMs: number }>();

  constructor(settings: ShardSettings) {
    this.#settings = settings;
  }

  get size(): number {
    return this.#kept.size;
  }

  isBusy(shard: string): boolean {
    const rejection = this.#rejections.get(shard);
    return (
      this.#busy.has(shard) ||
      (rejection !== undefined && this.#settings.clock.monotonicMs() < rejection.untilMs)
    );
  }

  /**
   * Tries to acquire and run a shard. Resolves as soon as the acquire has a result.
   * @throws a store error that affects all shards
   */
  take(shard: string): Promise<void> {
    const run: Run = { isGivenUp: false, isRunning: false, held: undefined };
    const acquireSettled = Promise.withResolvers<void>();
    this.#kept.set(shard, run);
    const ended = this.#supervise(shard, run, acquireSettled.resolve)
      .catch(acquireSettled.reject)
      .finally(() => {
        this.#kept.delete(shard);
        this.#busy.delete(shard);
        acquireSettled.resolve();
      });
    this.#busy.set(shard, ended);
    return acquireSettled.promise;
  }

  /** Gives up `count` shards: first those without a running callback, then the most recently acquired. */
  shed(count: number): void {
    const newest = [...this.#kept].reverse();
    newest.sort(([, a], [, b]) => Number(a.isRunning) - Number(b.isRunning));
    for (const [shard, run] of newest.slice(0, count)) this.#giveUp(shard, run);
  }

  keepOnly(shards: ReadonlySet<string>): void {
    for (const [shard, run] of this.#kept) if (!shards.has(shard)) this.#giveUp(shard, run);
    for (const shard of this.#rejections.keys()) if (!shards.has(shard)) this.#rejections.delete(shard);
  }

  /** Gives up all shards. Resolves when every callback has finished or been cut off. */
  async end(): Promise<void> {
    this.keepOnly(new Set());
    await Promise.all(this.#busy.values());
  }

  #giveUp(shard: string, run: Run): void {
    this.#kept.delete(shard);
    run.isGivenUp = true;
    run.held?.askToFinish();
  }

  async #supervise(shard: string, run: Run, onResponse: () => void): Promise<void> {
    const { clock } = this.#settings;
    for (let backoffMs = 0; !run.isGivenUp;) {
      const held = await this.#acquire(shard, run, false);
      if (held === undefined) return;
      onResponse();
      const startMs = clock.monotonicMs();
      await this.#runCallback(shard, run, held);
      if (run.isGivenUp || held.standing === 'lost' || held.standing === 'closed') return;
      // A callback that was asked to finish has not failed.
      const hasRunWell =
        held.lease.finishRequested.aborted || clock.monotonicMs() - startMs >= MAX_BACKOFF_MS;
      backoffMs = hasRunWell ? FIRST_BACKOFF_MS : nextBackoffMs(backoffMs);
      if (!(await this.#rest(shard, run, backoffMs))) return;
    }
  }

  /**
   * Holds a shard's lock during the delay before its callback restarts, with a label that shows the shard as resting. If the lock
   * were free, another instance could take it. Both would then count it in their shares, and some other shard would stay without
   * an owner (R1).
   *
   * @returns whether this instance still has the shard
   */
  async #rest(shard: string, run: Run, backoffMs: number): Promise<boolean> {
    const held = await this.#acquire(shard, run, true);
    if (held === undefined) return false;
    const { finishRequested } = held.lease;
    await pause(this.#settings.clock, backoffMs + randomInt(Math.ceil(backoffMs / 4)), finishRequested);
    return (await held.run({ demand: 'alone' }, () => {})).gives === 'value';
  }

  /** @returns `undefined` if the lock is taken, or the acquire was rejected */
  async #acquire(shard: string, run: Run, isResting: boolean): Promise<HeldLock | undefined> {
    const { clock, acquire, report } = this.#settings;
    try {
      const held = await acquire(shard, isResting);
      this.#rejections.delete(shard);
      run.held = held;
      held.finishOnAbort();
      if (run.isGivenUp) held.askToFinish();
      return held;
    } catch (error) {
      if (isPawlError(error) && error.code === 'PAWL_HELD') return undefined;
      if (isPawlError(error) && (error.retryable || error.code === 'PAWL_CLOSED')) throw error;
      const backoffMs = nextBackoffMs(this.#rejections.get(shard)?.backoffMs ?? 0);
      this.#rejections.set(shard, { untilMs: clock.monotonicMs() + backoffMs, backoffMs });
      report(error, shard);
      return undefined;
    }
  }

  /** Runs the shard's callback, and releases the lock. */
  async #runCallback(shard: string, run: Run, held: HeldLock): Promise<void> {
    const { clock, finishMs, callback, report } = this.#settings;
    const { name, token, finishRequested } = held.lease;
    const reason = `its callback did not return within finishMs (${finishMs} ms). Make it return when lease.finishRequested aborts`;
    const asked = Promise.withResolvers<unknown>();
    held.limitFinish(finishMs, reason);
    finishRequested.addEventListener('abort', asked.resolve);
    if (finishRequested.aborted) asked.resolve(undefined);
    const running = held
      .run({ demand: 'alone' }, async (lease) => {
        if (finishRequested.aborted) return;
        run.isRunning = true;
        try {
          // Nobody else sees the callback's value, so its failure has to reach `onError`.
          await userResult(lease, callback(lease, shard), ({ description }) => {
            throw new Error(`The callback has returned ${description}.`);
          });
        } catch (error) {
          if (!isAbort(error, lease)) report(error, shard);
        }
        if (run.held === held) run.isRunning = false;
      })
      .then(({ concluded }) => concluded);
    await Promise.race([running, asked.promise]);
    // `finishMs` can't cut off a lease that was lost before the request to finish, but its callback may still hang.
    await within(clock, finishMs + OVERTIME_MS, running);
    if (held.cutOff !== undefined) report(held.cutOff, shard);
    else if (run.isRunning) report(new LeaseLostError(name, token, reason), shard);
    Object.assign(run, { held: undefined, isRunning: false });
  }
}

function nextBackoffMs(backoffMs: number): number {
  return Math.min(Math.max(2 * backoffMs, FIRST_BACKOFF_MS), MAX_BACKOFF_MS);
}
