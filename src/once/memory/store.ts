import { systemClock } from '../../runtime/clock.ts';
import { hashField } from '../note.ts';
import { listAndSettle } from '../open-runs.ts';
import type { RunNote, SettleableOnceStore, UnfinishedRun } from '../store.ts';
import { checkAge, checkResult } from '../store-arguments.ts';
import { withTraits } from '../traits.ts';

/** Stores idempotency keys and their results in memory. */
export interface MemoryOnceStore extends SettleableOnceStore {
  /** Lists the runs that have thrown an error or count as crashed. Their operations may or may not have happened. */
  unfinished(): UnfinishedRun[];
  /** Deletes the records whose `keepMs` has passed. Call it regularly, for example every night. */
  deleteExpired(): void;
  /**
   * Deletes the records of operations that finished at least `ageMs` ago, regardless of their `keepMs`. Those operations can
   * then run again. Unfinished runs are kept.
   *
   * @returns the number of deleted records
   */
  deleteOlderThan(ageMs: number): number;
}

interface Entry {
  readonly run: string;
  readonly done: boolean;
  readonly value: string;
  readonly untilMs: number;
  readonly note: RunNote;
  readonly doneMs?: number;
}

/**
 * Creates a store for `once` that keeps its records in memory. Use it in tests, or for operations that matter only within one
 * process.
 */
export function memoryOnceStore(): MemoryOnceStore;
/** Creates the same store, but reads the time from `clock` instead of the system's clock. */
export function memoryOnceStore(clock: { monotonicMs(): number }): MemoryOnceStore;
export function memoryOnceStore(clock: { monotonicMs(): number } = systemClock): MemoryOnceStore {
  const entries = new Map<string, Entry>();
  const isOver = ({ untilMs }: Entry) => untilMs <= clock.monotonicMs();
  const own = (key: string, run: string) => {
    const entry = entries.get(key);
    return entry !== undefined && !entry.done && entry.run === run ? entry : undefined;
  };
  const store: MemoryOnceStore = {
    begin(key, run, { runMs, takeOver, note = {} }) {
      const entry = entries.get(key);
      const expired = entry !== undefined && isOver(entry);
      const hash = hashField(entry?.note.hash);
      if (entry?.done && !expired) return { state: 'done', value: entry.value, ...hash };
      if (entry !== undefined && !entry.done && !expired) return { state: 'running', ...hash };
      const repeat = entry !== undefined && !entry.done;
      if (repeat && !takeOver) return { state: 'unfinished', run: entry.run, ...hash };
      entries.set(key, { run, note, done: false, value: '', untilMs: clock.monotonicMs() + runMs });
      return { state: 'begun', repeat };
    },
    finish(key, value, keepMs) {
      checkResult(key, value, keepMs);
      const entry = entries.get(key);
      if (entry?.done) return entry.value;
      const untilMs = clock.monotonicMs() + (keepMs ?? Number.POSITIVE_INFINITY);
      entries.set(key, {
        run: entry?.run ?? '',
        note: entry?.note ?? {},
        done: true,
        value,
        untilMs,
        doneMs: clock.monotonicMs(),
      });
      return value;
    },
    forget(key, run) {
      if (own(key, run) !== undefined) entries.delete(key);
    },
    giveUp(key, run, note) {
      const entry = own(key, run);
      if (entry !== undefined)
        entries.set(key, { ...entry, note: note ?? entry.note, untilMs: clock.monotonicMs() });
    },
    renew(runs, runMs) {
      for (const { key, run } of runs) {
        const entry = own(key, run);
        if (entry !== undefined) entries.set(key, { ...entry, untilMs: clock.monotonicMs() + runMs });
      }
    },
    ...listAndSettle({
      find: async (only) =>
        [...entries]
          .filter(([key, { done }]) => !done && key === (only ?? key))
          .map(([key, entry]) => ({
            key,
            run: entry.run,
            note: entry.note,
            isOverdue: isOver(entry),
            untilMs: 0,
          })),
      finish: async ({ key, run }, value, keepMs) =>
        own(key, run) !== undefined && store.finish(key, value, keepMs) === value,
      forget: async ({ key, run }) => own(key, run) !== undefined && entries.delete(key),
    }),
    unfinished: () =>
      [...entries].flatMap(([key, entry]) => (!entry.done && isOver(entry) ? [{ key, run: entry.run }] : [])),
    deleteExpired() {
      for (const [key, entry] of entries) if (entry.done && isOver(entry)) entries.delete(key);
    },
    deleteOlderThan(ageMs) {
      checkAge(ageMs);
      const { size } = entries;
      for (const [key, { doneMs }] of entries)
        if (doneMs !== undefined && doneMs <= clock.monotonicMs() - ageMs) entries.delete(key);
      return size - entries.size;
    },
  };
  return withTraits({ isOutsideTransactions: () => false, isInMemory: true }, store);
}
