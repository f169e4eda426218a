import type { LockState } from '../../protocol/service.ts';
import { type Clock, sleep, systemClock } from '../../runtime/clock.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { isInUse, type LockTableOptions, lockTable } from '../output/lock-table.ts';
import { cut, widthOf } from '../output/terminal.ts';
import { printable } from '../output/text.ts';
import { withLockReader } from '../stores/lock-reader.ts';
import { storeName } from '../stores/store.ts';

/**
 * The number of lines on the screen that show no lock. They are the title, an empty line, the column titles, the number of hidden
 * locks, and the cursor's line.
 */
const OTHER_LINES = 5;
const HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';

/** The minimum delay between two polls of the locks. */
const MIN_DELAY_MS = 5;
/** The delay between polls is this many times the duration of a poll, which limits the load on a large store. */
const DELAY_FACTOR = 4;
/** The estimated duration of a poll grows by at most this factor with each poll. */
const MAX_ESTIMATE_GROWTH = 1.1;
/** How often to check whether the user wants to stop, in ms. */
const CHECK_EVERY_MS = 100;

/** Runs `pawl top`: shows the locks in use, and refreshes the screen again and again. @returns the exit code. */
export async function top({ options, positionals }: Parsed<'top'>): Promise<number> {
  const { every: everyMs, once, count = Number.POSITIVE_INFINITY } = options;
  const { stdout } = process;
  return withLockReader(options, async (reader) => {
    let screensLeft = once ? 1 : count;
    const stop = () => {
      screensLeft = 0;
    };
    process.once('SIGINT', stop);
    process.once('SIGTERM', stop);
    // Standard output emits an error when the reader of its pipe has exited.
    stdout.once('error', stop);
    const list = () => reader.locks(positionals[0] ?? '');
    const show = async (states: readonly LockState[], counted: ReadonlyMap<string, string> | undefined) => {
      // The first screen does not know yet how often locks are granted. An empty column keeps the other columns in place until
      // then.
      const rates = counted ?? (once ? undefined : new Map(states.map(({ name }) => [name, ''])));
      const width = widthOf(stdout);
      const rows = width === undefined ? states.length : Math.max(1, (stdout.rows || 24) - OTHER_LINES);
      const lines = screen(states, {
        troubles: await reader.troubles(busiestOf(states, rows)),
        width,
        rows,
        rates,
        store: storeName(options),
        nowMs: systemClock.wallMs(),
      });
      if (width === undefined || once) stdout.write(`${lines.join('\n')}\n`);
      // Write each line over the old one. If the screen were cleared first, it would flicker.
      else stdout.write(`${HOME}${lines.map((line) => `${line}${CLEAR_LINE}\n`).join('')}${CLEAR_BELOW}`);
      screensLeft -= 1;
    };
    await follow(systemClock, everyMs, list, show, () => screensLeft > 0).finally(() =>
      process.off('SIGINT', stop).off('SIGTERM', stop),
    );
    return EXIT.ok;
  });
}

/**
 * Shows the locks every `everyMs`. In between, it polls them as often as the store can easily handle, to count new grants.
 *
 * @param list reads the locks.
 * @param show shows the locks, and how often each was granted per second.
 * @param shouldContinue ends the loop by returning false.
 */
export async function follow(
  clock: Clock,
  everyMs: number,
  list: () => Promise<readonly LockState[]>,
  show: (states: readonly LockState[], rates: ReadonlyMap<string, string> | undefined) => unknown,
  shouldContinue: () => boolean,
): Promise<void> {
  const counter = new GrantCounter();
  let showAtMs = clock.monotonicMs();
  let estimatedPollMs = Number.POSITIVE_INFINITY;
  while (shouldContinue()) {
    const startedAtMs = clock.monotonicMs();
    const states = await list();
    const nowMs = clock.monotonicMs();
    counter.record(states, nowMs);
    if (nowMs >= showAtMs) {
      await show(states, counter.take(nowMs));
      showAtMs = nowMs + everyMs;
    }
    // One slow poll, such as the first, must not inflate the estimate, or the long delay after it would miss grants.
    estimatedPollMs = Math.min(nowMs - startedAtMs, Math.max(1, estimatedPollMs) * MAX_ESTIMATE_GROWTH);
    const delayMs = Math.max(MIN_DELAY_MS, estimatedPollMs * DELAY_FACTOR);
    const pollAtMs = Math.min(nowMs + delayMs, showAtMs);
    for (
      let leftMs = pollAtMs - nowMs;
      leftMs > 0 && shouldContinue();
      leftMs = pollAtMs - clock.monotonicMs()
    )
      await sleep(clock, Math.min(CHECK_EVERY_MS, leftMs));
  }
}

interface ScreenOptions {
  /** The longest line, in columns; `undefined` for no limit. */
  readonly width: number | undefined;
  /** How many locks to show. */
  readonly rows: number;
  readonly rates: ReadonlyMap<string, string> | undefined;
  readonly troubles?: LockTableOptions['troubles'];
  readonly store: string;
  /** The current time, in ms since the epoch. */
  readonly nowMs: number;
}

/** The first `limit` locks in use, the longest queue first. */
function busiestOf(states: readonly LockState[], limit: number): LockState[] {
  return states
    .filter(isInUse)
    .sort((a, b) => b.waiting - a.waiting || (a.name < b.name ? -1 : 1))
    .slice(0, limit);
}

/** The lines of one screen of `pawl top`. The locks with the longest queues come first. */
export function screen(states: readonly LockState[], options: ScreenOptions): string[] {
  const { width, rows, store } = options;
  const held = states.filter(({ holders }) => holders.length > 0).length;
  const waiting = states.reduce((sum, state) => sum + state.waiting, 0);
  const inUse = states.filter(isInUse).length;
  const locks = inUse === 1 ? '1 lock' : `${inUse} locks`;
  const title = `pawl top: ${locks} in use, ${held} held, ${waiting} waiting in ${printable(store)}`;
  const busiest = busiestOf(states, rows);
  const hidden = inUse - busiest.length;
  return [
    width === undefined ? title : cut(title, width),
    '',
    ...(busiest.length === 0 ? [] : lockTable(busiest, options)),
    ...(hidden === 0 ? [] : [cut(`and ${hidden} more; pass a prefix to narrow the list`, width ?? 80)]),
  ];
}

/**
 * Counts how often each lock is granted. The store does not count this. So each time the locks are read, this class looks for new
 * holders. It misses a grant that begins and ends between two readings.
 */
class GrantCounter {
  #sinceMs = 0;
  #polls = 0;
  /** The grants of each lock when the locks were last read; `undefined` before the first time. */
  #before: ReadonlyMap<string, ReadonlySet<string>> | undefined;
  readonly #seen = new Map<string, { grants: number; polls: number }>();

  /** Counts the grants that are new since the last call. @param atMs when the locks were read, in ms of the monotonic clock. */
  record(states: readonly LockState[], atMs: number): void {
    const grants = new Map(states.map(({ name, holders }) => [name, new Set(holders.map(grantOf))]));
    if (this.#before === undefined) this.#sinceMs = atMs;
    else this.#polls += 1;
    for (const [name, now] of this.#before === undefined ? [] : grants) {
      const before = this.#before?.get(name);
      const added = [...now].filter((grant) => !before?.has(grant)).length;
      if (added === 0) continue;
      const { grants: sum, polls } = this.#seen.get(name) ?? { grants: 0, polls: 0 };
      this.#seen.set(name, { grants: sum + added, polls: polls + 1 });
    }
    this.#before = grants;
  }

  /**
   * How often each lock was granted per second since the last call, as text. Locks without a new grant are missing. If a lock had
   * new grants at most readings, some grants were probably missed. Then `≥` is before the number.
   *
   * @returns `undefined` if the locks were not read often enough to compare.
   */
  take(atMs: number): ReadonlyMap<string, string> | undefined {
    if (this.#polls === 0) return undefined;
    const seconds = Math.max(atMs - this.#sinceMs, 1) / 1000;
    const rates = new Map<string, string>();
    for (const [name, { grants, polls }] of this.#seen) {
      const rate = grants / seconds;
      rates.set(name, `${polls * 2 > this.#polls ? '≥ ' : ''}${rate.toFixed(rate < 10 ? 1 : 0)}`);
    }
    this.#sinceMs = atMs;
    this.#polls = 0;
    this.#seen.clear();
    return rates;
  }
}

/** Identifies a grant. Shared holders have the same token, but each has its own slot. */
function grantOf({ token, slot }: LockState['holders'][number]): string {
  return `${token}/${slot}`;
}
