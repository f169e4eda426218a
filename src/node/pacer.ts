import { randomInt } from 'node:crypto';
import { remember } from '../collections/caches.ts';
import type { StoredRecords } from '../core/draft.ts';
import { LONG_QUEUE } from '../protocol/calls.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { type CommandQueue, groupByKeys } from './command-queue.ts';
import type { Submission } from './submission.ts';

/** The range of the average gap between two writes, in ms. A few of the longest must fit into the grace period after `waitMs`. */
const MIN_GAP_MS = 10;
const MAX_GAP_MS = 200;
/** The gap grows by the first factor after a lost race, and shrinks by the second after a write. So about one write in six loses. */
const GROWTH = 1.7;
const DECAY = 0.9;
const MAX_LOCKS = 10_000;

/** How this node writes to one lock with a long queue. */
interface Pace {
  /** The length of the queue when the node last saw it. */
  waiting: number;
  gapMs: number;
  /** When the next joins and timeouts may be written, on the monotonic clock. */
  nextAtMs: number;
}

export interface PacerOptions {
  readonly clock: Clock;
  readonly maxWaiters: number;
  readonly queue: CommandQueue<Submission>;
  /** Called when commands that were held back can run again. */
  readonly onResume: () => void;
}

/**
 * Spaces out this node's writes to a lock with a long queue, for as long as they lose races. The joins and timeouts of all nodes
 * would otherwise race with the holder's release, which then hardly ever wins. The commands that pile up in a gap share one write.
 *
 * Only joins and timeouts wait for a gap, because they block nobody. Any other command on the lock ends the gap, and takes the
 * earlier ones along, so that the commands of a lock keep their order.
 */
export class Pacer {
  readonly #options: PacerOptions;
  readonly #paces = new Map<string, Pace>();
  /** For each lock whose commands are being held back, the timer that resumes them. */
  readonly #timers = new Map<string, Timer>();

  constructor(options: PacerOptions) {
    this.#options = options;
  }

  /** Call this for each new command, and for one that turns out to need more locks. */
  noteAdded(item: Submission): void {
    if (this.#timers.size > 0 && this.#delayOf(item) === 0)
      for (const name of item.keySet.names) this.#resume(name);
  }

  /** Returns the commands of a batch that should run now, and holds back the others. */
  admit(batch: Submission[]): Submission[] {
    if (this.#paces.size === 0 || batch.every((item) => this.#delayOf(item) === 0)) return batch;
    return groupByKeys(batch).flatMap((group) => (this.#holdBack(group) ? [] : group));
  }

  /** Whether the command is a release for which a long queue waits. It must not back off, because all others do. */
  isHandover({ command }: Submission): boolean {
    return command.kind === 'release' && command.names.some((name) => this.#paces.has(name));
  }

  /** Call this with the locks that the node has just read or written. */
  noteLocks(locks: StoredRecords['locks']): void {
    for (const [name, { record }] of locks) {
      const waiting = record?.waiting ?? 0;
      const pace = this.#paces.size === 0 ? undefined : this.#paces.get(name);
      if (pace === undefined) {
        if (waiting >= LONG_QUEUE) remember(this.#paces, name, { waiting, gapMs: 0, nextAtMs: 0 }, MAX_LOCKS);
      } else if (waiting < LONG_QUEUE) this.#paces.delete(name);
      else pace.waiting = waiting;
    }
  }

  /**
   * Call this after each write.
   *
   * @param backsOff whether its commands have lost so often that they would wait for a timer anyway. Only then does pacing
   *   begin, so it can't hang a user's test with fake timers.
   */
  noteWrite(group: readonly Submission[], hasLost: boolean, backsOff: boolean): void {
    const pace = this.#paces.size === 0 ? undefined : this.#paces.get(group[0]?.keySet.names[0] ?? '');
    if (pace === undefined || (pace.gapMs < MIN_GAP_MS && !backsOff)) return;
    pace.gapMs = hasLost
      ? Math.min(MAX_GAP_MS, GROWTH * Math.max(MIN_GAP_MS, pace.gapMs))
      : DECAY * pace.gapMs;
    // A client that only takes turns with the others may join again right after its release, while the next holder works.
    const hasNoGap = pace.gapMs < MIN_GAP_MS || group.every(({ command }) => command.kind === 'release');
    const percent = hasLost ? randomInt(0, 50) : randomInt(50, 150);
    pace.nextAtMs = hasNoGap ? 0 : this.#options.clock.monotonicMs() + (pace.gapMs * percent) / 100;
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel();
    this.#timers.clear();
  }

  /** How long a command should wait, in ms. A list never waits, because it would hold up its other locks. */
  #delayOf(item: Submission): number {
    const [name = '', ...others] = item.keySet.names;
    const pace = this.#paces.get(name);
    if (pace === undefined || others.length > 0 || !this.#mayWait(item, pace)) return 0;
    return Math.max(0, pace.nextAtMs - this.#options.clock.monotonicMs());
  }

  #mayWait({ command, hints }: Submission, { waiting }: Pace): boolean {
    // Nobody is listening for the grant of an HTTP request that is being canceled, so the lock could stand idle meanwhile.
    if (command.kind === 'cancel') return command.keepGrant === true && command.unlessMoved !== true;
    if (command.kind !== 'acquire' || !command.wait) return false;
    // A claim or a repeat may already own the lock, so delaying it leaves the lock idle.
    if (command.claim === true || hints?.isRepeat === true) return false;
    // The queue may be full by now, and then the call must fail immediately.
    const limit = Math.min(this.#options.maxWaiters, command.maxWaiters ?? Number.POSITIVE_INFINITY);
    return waiting + LONG_QUEUE < limit;
  }

  /** @returns whether the group was held back, which only happens if all commands for its lock may wait */
  #holdBack(group: readonly Submission[]): boolean {
    const { clock, queue } = this.#options;
    const name = group[0]?.keySet.names[0] ?? '';
    const delayMs = Math.min(
      ...group.map((item) => (item.keySet.names[0] === name ? this.#delayOf(item) : 0)),
    );
    // A batch has a limited size, so a command that can't wait may still be in the queue.
    if (delayMs === 0 || queue.some((item) => item.keySet.names.includes(name) && this.#delayOf(item) === 0))
      return false;
    queue.hold(name, group);
    this.#timers.set(
      name,
      clock.setTimer(Math.ceil(delayMs), () => this.#resume(name)),
    );
    return true;
  }

  #resume(name: string): void {
    const timer = this.#timers.get(name);
    if (timer === undefined) return;
    timer.cancel();
    this.#timers.delete(name);
    this.#options.queue.resume(name);
    this.#options.onResume();
  }
}
