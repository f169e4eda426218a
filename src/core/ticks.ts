import type { ResetJobCommand, ResetJobOutcome, TickRefusal } from './commands.ts';
import type { Draft, DraftLock } from './draft.ts';

/** Lower ticks are counters or seconds. As ms, they would be before March 1973. */
const FIRST_IN_MS = 1e11;
/** Ticks from here on are in µs or ns. As ms, they would be after the year 5000. */
const FIRST_IN_MICROS = 1e14;

/** The unit of a tick, as its size shows it. */
export function unitOf(tick: number): 'seconds or a counter' | 'ms' | 'µs or ns' {
  if (tick < FIRST_IN_MS) return 'seconds or a counter';
  return tick < FIRST_IN_MICROS ? 'ms' : 'µs or ns';
}

/** Writes a tick as `--tick` accepts it: a time if it is in ms, otherwise the number. */
export function tickText(tick: number): string {
  return unitOf(tick) === 'ms' ? new Date(tick).toISOString() : String(tick);
}

/** Why a job may not run for this tick (J1); `undefined` if it may. Ticks in different units cannot be compared. */
export function tickRefusal(
  { name, doneTickMs }: DraftLock,
  atMs: number | undefined,
): TickRefusal | undefined {
  if (atMs === undefined || doneTickMs === undefined) return undefined;
  if (unitOf(atMs) !== unitOf(doneTickMs)) return { kind: 'otherUnit', name, atMs, doneTickMs };
  if (atMs < doneTickMs) return { kind: 'tickDone', name, laterTickMs: doneTickMs };
  return atMs === doneTickMs ? { kind: 'tickDone', name } : undefined;
}

/** Marks a run of a scheduled job as done, together with all earlier runs. */
export function finishTick(lock: DraftLock, atMs: number): void {
  lock.doneTickMs = Math.max(atMs, lock.doneTickMs ?? 0);
  lock.changed = true;
}

/** Replaces the last done tick of a job. Its holders and waiters stay. */
export function resetJob(draft: Draft, { name, doneTickMs }: ResetJobCommand): ResetJobOutcome {
  const lock = draft.lock(name);
  const previousTickMs = lock.doneTickMs;
  lock.doneTickMs = doneTickMs;
  lock.changed ||= doneTickMs !== previousTickMs;
  return { kind: 'reset', previousTickMs };
}
