import { MISSED_LABEL, NEXT_LABEL } from '../../core/schedules.ts';
import { tickText } from '../../core/ticks.ts';
import type { Lease } from '../../leases/lease.ts';
import { type Locks, userResult } from '../../leases/locks.ts';
import type { LockState } from '../../protocol/service.ts';
import { isError } from '../../runtime/builtins.ts';
import type { Timer } from '../../runtime/clock.ts';
import type { Run } from './next-step.ts';
import { type JobSettings, jobError } from './once-per.ts';
import { holdDuring } from './schedule-lock.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, delayWithin, MAX_RETRY_MS, nowOf, type Wait } from './schedule-waits.ts';
import { NEVER } from './timetable.ts';

/** A call that takes less than this may start its tick even if the next one is due, so that a slow store can't stop a job, in ms. */
const GRACE_MS = 5000;

/** Runs the ticks of one schedule through `oncePer`, and spaces out the attempts at a tick that fails. */
export class TickRunner {
  readonly #locks: Locks;
  readonly #plan: Plan;
  /** The tick that this instance has last started, how often, and when it may do so again, on the monotonic clock. */
  #tried: { readonly tickMs: number; readonly runs: number; readonly againMs: number } | undefined;

  constructor(locks: Locks, plan: Plan) {
    this.#locks = locks;
    this.#plan = plan;
  }

  /**
   * @param state the record from which the run was decided
   * @param onStart is called if this instance gets the tick
   * @throws the errors of `oncePer` that keep the run from starting
   */
  async run({ tickMs, missedFromMs, missed }: Run, state: LockState, onStart: () => void): Promise<Wait> {
    const { clock, log } = this.#locks;
    const { name, timetable, callback, oncePer, repeats, catchUpMs, stopped } = this.#plan;
    const nextMs = timetable.next(tickMs);
    const outdatedAtMs = catchUpMs === undefined ? nextMs : NEVER;
    const { runs = 0, againMs = -NEVER } = this.#tried?.tickMs === tickMs ? this.#tried : {};
    if (againMs > clock.monotonicMs())
      return { untilMs: outdatedAtMs, delayMs: againMs - clock.monotonicMs() };

    const askedMs = nowOf(clock);
    let running: Promise<unknown> | undefined;
    let isOver = false;
    let overrun: Timer | undefined;
    const start = async (lease: Lease) => {
      onStart();
      if (runs === 0 && missed !== undefined) log.ticksMissed(name, missed);
      try {
        // The grant can come late, after an outage or a pause.
        if (nowOf(clock) >= Math.max(outdatedAtMs, askedMs + GRACE_MS))
          throw new Error('It got the lock after the next tick was due, so it has not started.');
        overrun = this.#watchOverrun(tickMs, nextMs);
        // Nobody else sees the job's value, so its failure has to reach the log.
        await userResult(lease, callback(lease, new Date(tickMs)), (failure) => {
          if (!failure.isPartial) throw jobError(failure);
          const what = `has returned ${failure.description}. Other items of its array succeeded, so it won't be repeated.`;
          log.job('jobFailed', name, `The run of the job "${name}" for ${tickText(tickMs)} ${what}`);
        });
      } finally {
        isOver = true;
      }
    };
    const settings = this.#settingsFor(tickMs, missedFromMs, state, outdatedAtMs - askedMs);
    try {
      const job = {
        name,
        tick: { exactly: tickMs },
        settings,
        callback: (lease: Lease) => (running = start(lease)),
      };
      if (!(await oncePer(job)).ran) return { untilMs: outdatedAtMs, delayMs: backOff(0) };
    } catch (error) {
      if (running === undefined) throw error;
      const isRepeated = repeats && nowOf(clock) < outdatedAtMs;
      const what = `for ${tickText(tickMs)} failed, and ${isRepeated ? 'will be tried again' : "won't be repeated"}.`;
      // Stopping for a deployment is routine, as long as another instance finishes the tick.
      const isHandedOn = isRepeated && stopped.aborted && isError(error) && error.name === 'AbortError';
      if (!isHandedOn) log.job('jobFailed', name, `The run of the job "${name}" ${what}`, { error });
      if (isRepeated && !isOver) await holdDuring(this.#locks, this.#plan, running, outdatedAtMs);
    } finally {
      overrun?.cancel();
    }
    const delayMs = delayWithin(nextMs + (catchUpMs ?? NEVER) - nowOf(clock), backOff(runs));
    this.#tried = { tickMs, runs: runs + 1, againMs: clock.monotonicMs() + delayMs };
    // Only the record shows whether the run has counted. Its release may have come too late, or a `waitUntil` promise rejected.
    return { delayMs: 0 };
  }

  /** @param leftMs the time until the tick is outdated */
  #settingsFor(
    tickMs: number,
    missedFromMs: number | undefined,
    state: LockState,
    leftMs: number,
  ): JobSettings {
    const { timetable, settings, repeats, maxHoldMs = NEVER, stopped } = this.#plan;
    const nextMs = timetable.next(tickMs);
    const owner = {
      ...settings.owner,
      ...(nextMs !== NEVER && { [NEXT_LABEL]: String(nextMs) }),
      ...(missedFromMs !== undefined && { [MISSED_LABEL]: String(missedFromMs) }),
    };
    const { overdueAfterMs = timetable.overdueAfterMs(tickMs, state.doneTickMs) } = settings;
    // With 'skip', the call doesn't queue, because a grant to an instance that has crashed in the queue would use up the tick.
    // For the same reason, stopping the schedule doesn't abort it.
    if (!repeats) return { ...settings, owner, overdueAfterMs };
    // It would starve on a lock that `withLock` keeps busy, so it queues there. It leaves before the tick is outdated, or a run
    // ahead of it can be cut off. On a free lock, such a limit could be too short for a slow store.
    const limitMs = Math.max(0, Math.min(MAX_RETRY_MS, leftMs, maxHoldMs));
    const waitMs = state.holders.length === 0 ? 0 : Math.floor(limitMs / 2);
    return { ...settings, owner, overdueAfterMs, takeOver: true, waitMs, signal: stopped };
  }

  #watchOverrun(tickMs: number, nextMs: number): Timer | undefined {
    const { clock, log } = this.#locks;
    const { name } = this.#plan;
    const leftMs = nextMs - nowOf(clock);
    if (nextMs === NEVER || leftMs <= 0) return undefined;
    const message = `The job "${name}" is still running its tick ${tickText(tickMs)}, so the next one is late.`;
    return clock.setTimer(leftMs, () => log.job('jobMissed', name, message), { keepProcess: false });
  }
}
