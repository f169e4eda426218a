import { type AcquireCommand, keyOf } from '../core/commands.ts';
import { lockKey, waitPrefix } from '../core/names.ts';
import { decodeLock, decodeRequest, decodeWaiter, type Holder } from '../core/records.ts';
import type { Engine, Entry } from '../engines/engine.ts';
import { missesMessages } from '../engines/inboxes.ts';
import type { Clock, Timer } from '../runtime/clock.ts';

/** The shortest delay between two reads, in ms. A waiter also waits this long for each waiter ahead of it. */
const MIN_DELAY_MS = 5;
/** How many locks one read covers. The rest follow in later reads. */
const LOCKS_PER_READ = 16;

export interface QuickPollsOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  /** A lock is left to the regular poll once its holders have stayed the same for this long, in ms. */
  readonly pollMs: number;
  /** Called if a waiting request has got its lock, or can get it now. */
  readonly onClaim: (waiter: AcquireCommand) => void;
}

/** This node's waiters for one lock. Only the oldest is watched, because the others can't pass it. */
class Watch {
  readonly name: string;
  /** By the key of their request, oldest first. */
  readonly waiters = new Map<string, AcquireCommand>();
  /** When the lock is read next, on the monotonic clock. */
  dueMs = 0;
  /** True if the lock has been left to the regular poll, because it doesn't change hands. */
  isStill = false;
  #startedAtMs = 0;
  #maxAhead = 0;
  #newestHolder: string | undefined;
  #handedOverAtMs = 0;

  constructor(name: string) {
    this.name = name;
  }

  get oldest(): string {
    return this.waiters.keys().next().value ?? '';
  }

  /** Begins to watch the oldest waiter, which has `ahead` others in front of it. */
  start(nowMs: number, ahead: number, maxDelayMs: number): void {
    this.#startedAtMs = nowMs;
    this.#maxAhead = ahead;
    this.dueMs = nowMs + Math.min(MIN_DELAY_MS * (1 + ahead), maxDelayMs);
    this.isStill = false;
  }

  hasSeen(holders: readonly Holder[]): boolean {
    return newestOf(holders) === this.#newestHolder;
  }

  noteHolders(nowMs: number, holders: readonly Holder[]): void {
    if (!this.hasSeen(holders)) this.#handedOverAtMs = nowMs;
    this.#newestHolder = newestOf(holders);
  }

  /**
   * Decides when to read again. The delay is half of the time that the waiter probably needs to reach the front, or half of the
   * time since the last handover if that is longer. A wait therefore costs only a few reads, however long it takes.
   */
  plan(nowMs: number, ahead: number, maxDelayMs: number): void {
    this.#maxAhead = Math.max(this.#maxAhead, ahead);
    // Never expect more than the time waited so far. Otherwise one late waiter would make those behind it even later.
    const toFrontMs = ((nowMs - this.#startedAtMs) * ahead) / (this.#maxAhead + 1);
    const stillMs = nowMs - this.#handedOverAtMs;
    const delayMs = Math.max(MIN_DELAY_MS * (1 + ahead), toFrontMs / 2, stillMs / 2);
    this.dueMs = nowMs + Math.min(delayMs, maxDelayMs);
    this.isStill = stillMs >= maxDelayMs;
  }
}

/**
 * Finds grants quickly while the engine gets no messages from other engines, as behind a pooler in transaction mode. Each handover
 * would otherwise wait for the regular poll. Only one read runs at a time, with a delay after it, so the rate of reads has a fixed
 * limit however many locks the node waits for.
 */
export class QuickPolls {
  readonly #options: QuickPollsOptions;
  readonly #watches = new Map<string, Watch>();
  /** The watches that need another read, the least recently read first. */
  readonly #active = new Set<Watch>();
  #timer: Timer | undefined;
  #timerDueMs = Number.POSITIVE_INFINITY;
  #isReading = false;

  constructor(options: QuickPollsOptions) {
    this.#options = options;
  }

  /** Watches a queued request, unless the engine will get a message about it. */
  add(waiter: AcquireCommand, ahead: number): void {
    if (!missesMessages(this.#options.engine)) return;
    for (const { name } of waiter.locks) {
      const known = this.#watches.get(name);
      const watch = known ?? new Watch(name);
      watch.waiters.set(keyOf(waiter), waiter);
      this.#watches.set(name, watch);
      if (known === undefined) this.#start(watch, ahead);
    }
  }

  remove(waiter: AcquireCommand): void {
    for (const { name } of waiter.locks) {
      const watch = this.#watches.get(name);
      if (watch === undefined) continue;
      const wasOldest = watch.oldest === keyOf(waiter);
      watch.waiters.delete(keyOf(waiter));
      if (watch.waiters.size === 0) {
        this.#watches.delete(name);
        this.#active.delete(watch);
      } else if (wasOldest && !watch.isStill) this.#start(watch, 0);
    }
  }

  /** Call this with what the regular poll has found. If the lock has changed hands, the quick polls resume. */
  noteHolders(name: string, holders: readonly Holder[]): void {
    const watch = this.#watches.get(name);
    if (watch !== undefined && !this.#active.has(watch) && !watch.hasSeen(holders)) this.#start(watch, 0);
  }

  clear(): void {
    this.#timer?.cancel();
    this.#timerDueMs = Number.POSITIVE_INFINITY;
    this.#watches.clear();
    this.#active.clear();
  }

  #start(watch: Watch, ahead: number): void {
    const { clock, pollMs } = this.#options;
    watch.start(clock.monotonicMs(), ahead, pollMs);
    this.#active.add(watch);
    this.#schedule(watch.dueMs);
  }

  #schedule(dueMs: number): void {
    if (this.#isReading || dueMs >= this.#timerDueMs) return;
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const earliestMs = Math.max(dueMs, nowMs + MIN_DELAY_MS);
    if (earliestMs >= this.#timerDueMs) return;
    this.#timer?.cancel();
    this.#timerDueMs = earliestMs;
    this.#timer = clock.setTimer(earliestMs - nowMs, () => void this.#poll(), { keepProcess: false });
  }

  async #poll(): Promise<void> {
    const { engine, clock } = this.#options;
    if (!missesMessages(engine)) return this.clear();
    // A real timer can fire a little early.
    const nowMs = Math.max(this.#timerDueMs, clock.monotonicMs());
    const due = [...this.#active].filter(({ dueMs }) => dueMs <= nowMs).slice(0, LOCKS_PER_READ);
    this.#timerDueMs = Number.POSITIVE_INFINITY;
    this.#isReading = true;
    try {
      if (due.length > 0) await this.#read(due);
    } catch {
      // The store can't be reached or a record is corrupt, so leave these locks to the regular poll.
      for (const watch of due) this.#active.delete(watch);
    }
    this.#isReading = false;
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dueMs } of this.#active) nextMs = Math.min(nextMs, dueMs);
    this.#schedule(nextMs);
  }

  async #read(watches: readonly Watch[]): Promise<void> {
    const keys = watches.map(({ oldest }) => oldest);
    const { entries, ranges } = await this.#options.engine.read({
      keys: [...watches.map(({ name }) => lockKey(name)), ...new Set(keys)],
      ranges: watches.map(({ name }) => ({ prefix: waitPrefix(name), limit: 1 })),
    });
    for (const [i, watch] of watches.entries()) {
      // If the waiter has left meanwhile, the watch has already started over with the next one.
      if (watch.oldest !== keys[i] || !this.#active.delete(watch)) continue;
      const [lock, request] = [entries.get(lockKey(watch.name)), entries.get(watch.oldest)];
      if (lock !== undefined && request !== undefined) this.#examine(watch, lock, request, ranges[i]?.[0]);
    }
  }

  /** Claims the grants that a read shows. If the oldest waiter has none, plans the next read. */
  #examine(watch: Watch, lock: Entry, request: Entry, front: Entry | undefined): void {
    const { clock, pollMs, onClaim } = this.#options;
    const { holders, waiting } = decodeLock(lock.key, lock.value, lock.version);
    for (const granted of holders.flatMap((holder) => watch.waiters.get(keyOf(holder)) ?? []))
      onClaim(granted);
    const { locks } = decodeRequest(request.key, request.value, request.version);
    const { ticket = null, mode, permits } = locks.find(({ name }) => name === watch.name) ?? {};
    const waiter = watch.waiters.get(request.key);
    if (ticket === null || front === undefined || waiter === undefined) return;

    const nowMs = clock.monotonicMs();
    watch.noteHolders(nowMs, holders);
    // Tickets only give an upper limit, because waiters in between may have left.
    const ahead = Math.min(ticket - decodeWaiter(front.key, front.value).ticket, waiting - 1);
    if (ahead === 0) {
      const canShare = mode === 'shared' && holders.every((holder) => holder.mode === 'shared');
      // A list, or a waiter with `barging`, has to take a free lock itself.
      if (holders.length < (permits ?? 1) || canShare) onClaim(waiter);
      // The holders will release the lock through this node, which does get its own messages.
      else if (waiter.locks.length === 1 && holders.every(({ inbox }) => inbox === waiter.inbox)) return;
    }
    watch.plan(nowMs, ahead, pollMs);
    if (!watch.isStill) this.#active.add(watch);
  }
}

/** Identifies the holder that got the lock last, which is always at the end of the list. */
function newestOf(holders: readonly Holder[]): string {
  const last = holders.at(-1);
  return last === undefined ? '' : keyOf(last);
}
