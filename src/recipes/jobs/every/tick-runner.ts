import type { RunRequest } from '../../../core/jobs/job.ts';
import { closestTo, NEVER } from '../../../core/jobs/known-ticks.ts';
import { pausedMs } from '../../../core/jobs/owed.ts';
import { MAX_RETRY_MS, tickText } from '../../../core/jobs/ticks.ts';
import type { Lease } from '../../../leases/lease.ts';
import type { Locks } from '../../../leases/locks.ts';
import type { LockState } from '../../../protocol/service.ts';
import { isError } from '../../../runtime/builtins.ts';
import type { Timer } from '../../../runtime/clock.ts';
import type { JobSettings } from '../once-per/once-per.ts';
import { callJob } from './call-job.ts';
import { holdDuring } from './hold-during.ts';
import { describeMissedTicks } from './missed-ticks.ts';
import type { Step } from './next-step.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, delayWithin, nowOf, OWED_POLL_MS, type Wait } from './schedule-waits.ts';

/** A call that takes less than this may start its tick even if the next one is due, so that a slow store can't stop a job, in ms. */
const GRACE_MS = 5000;

/** Runs the ticks of one schedule through `oncePer`, and spaces out the attempts at a tick that fails. */
export class TickRunner {
  readonly #locks: Locks;
  readonly #plan: Plan;
  /** The latest request of `runJob` that this instance has served. A restore of the store can bring it back. */
  #servedId: string | undefined;
  /** The tick that this instance has last started, how often, and when it may do so again, on the monotonic clock. */
  #tried: { readonly tickMs: number; readonly runs: number; readonly againMs: number } | undefined;

  /** When this instance has last ended an extra run. */
  servedMs = 0;

  constructor(locks: Locks, plan: Plan) {
    this.#locks = locks;
    this.#plan = plan;
  }

  /** The job's request, unless this instance has already served it. */
  pendingIn({ job }: LockState): RunRequest | undefined {
    return job?.request?.id === this.#servedId ? undefined : job?.request;
  }

  /**
   * @param state the record from which the run was decided
   * @param onTaken is called if this instance gets the tick, or the store says that another has
   * @throws the errors of `oncePer` that keep the run from starting
   */
  async run(
    { tickMs, nextMs = NEVER, move }: Step,
    state: LockState,
    onTaken: (isOwn: boolean) => void,
  ): Promise<Wait> {
    const { clock, log } = this.#locks;
    const { name, oncePer, timetable, repeats, facts, stopped } = this.#plan;
    const {
      catchUpMs,
      maxLateMs = NEVER,
      overdueAfterMs = timetable.overdueAfterMs(tickMs, state.doneTickMs),
    } = facts;
    const missed = describeMissedTicks(state, tickMs, move?.gaps);
    const askedMs = nowOf(clock);
    const outdatedAtMs = catchUpMs === undefined ? Math.min(nextMs, tickMs + maxLateMs + 1) : NEVER;
    const { runs = 0, againMs = -NEVER } = this.#tried?.tickMs === tickMs ? this.#tried : {};
    const request = [this.pendingIn(state)].find((each) => (each?.tickMs ?? tickMs) === tickMs);
    if (againMs > clock.monotonicMs() && request === undefined)
      return { untilMs: outdatedAtMs, delayMs: Math.min(againMs - clock.monotonicMs(), OWED_POLL_MS) };

    let running: Promise<unknown> | undefined;
    let isOver = false;
    let overrun: Timer | undefined;
    const start = async (lease: Lease) => {
      onTaken(true);
      this.#servedId = request?.id ?? this.#servedId;
      if (runs === 0 && missed !== undefined) log.ticksMissed(name, missed);
      try {
        // The grant can come late, after an outage or a pause of the process.
        if (nowOf(clock) >= Math.max(outdatedAtMs, askedMs + GRACE_MS)) {
          const limit = outdatedAtMs < nextMs ? 'its maxLateMs had passed' : 'the next tick was due';
          throw new Error(`It got the lock after ${limit}, so it has not started.`);
        }
        overrun = this.#watchOverrun(tickMs, nextMs);
        return await callJob(this.#plan, lease, tickMs);
      } finally {
        isOver = true;
      }
    };
    // With `'skip'`, the call doesn't queue, because a grant to an instance that has crashed in the queue would lose the tick. For
    // the same reason, stopping the schedule doesn't abort it.
    const settings = {
      ...this.#plan.settings,
      overdueAfterMs,
      ...this.#repeatSettings(state, outdatedAtMs - askedMs),
    };
    try {
      const callback = (lease: Lease) => (running = start(lease));
      const result = await oncePer({
        name,
        tick: { exactly: tickMs },
        settings,
        callback,
        ofEvery: { nextMs, move },
      });
      if (!result.ran && result.because === 'done') onTaken(false);
      if (!result.ran) return { untilMs: outdatedAtMs, delayMs: backOff(0) };
    } catch (error) {
      if (running === undefined) throw error;
      const isRepeated = repeats && nowOf(clock) < outdatedAtMs;
      const what = `for ${tickText(tickMs)} failed, and ${isRepeated ? 'will be tried again' : "won't be repeated"}.`;
      // Stopping for a deployment is routine, as long as another instance finishes the tick.
      const isHandedOn = isRepeated && stopped.aborted && isError(error) && error.name === 'AbortError';
      if (!isHandedOn) log.job('jobFailed', name, `The run of the job "${name}" ${what}`, { error });
      if (isRepeated && !isOver)
        await holdDuring(this.#locks, this.#plan, running, catchUpMs === undefined ? nextMs : NEVER);
    } finally {
      overrun?.cancel();
    }
    const stopMs = nextMs + (catchUpMs ?? NEVER) + pausedMs(state.job?.pause, askedMs);
    const delayMs = delayWithin(stopMs - nowOf(clock), backOff(runs));
    this.#tried = { tickMs, runs: runs + 1, againMs: clock.monotonicMs() + delayMs };
    // Only the record shows whether the run has counted. Its release may have come too late, or a `waitUntil` promise rejected.
    return { delayMs: 0 };
  }

  /**
   * Runs a settled tick again for `runJob`, if this instance is the one that gets the request.
   *
   * @param comingMs the tick that the schedule runs next
   * @returns `undefined` if there is no such request
   * @throws the errors of `oncePer` that keep the run from starting
   */
  async runExtra(state: LockState, comingMs: number): Promise<Wait | undefined> {
    const { id: request, hasRun, tickMs } = this.pendingIn(state) ?? {};
    if (tickMs === undefined) return undefined;
    const { name, timetable, settings, oncePer, repeats, facts } = this.#plan;
    let running: Promise<unknown> | undefined;
    const callback = async (lease: Lease) => {
      this.#servedId = request;
      // The store can't check the ticks of a function.
      if (!hasRun && !timetable.has(tickMs))
        throw new Error(
          `It has not started, because that is not one of its ticks. The closest is ${tickText(closestTo(timetable, tickMs))}.`,
        );
      running = callJob(this.#plan, lease, tickMs);
      return running.finally(() => (running = undefined));
    };
    try {
      await oncePer({
        name,
        tick: { exactly: tickMs },
        settings,
        callback,
        ofEvery: { nextMs: timetable.next(tickMs), request },
      });
    } catch (error) {
      if (this.#servedId !== request) throw error;
      const what = `The requested run of the job "${name}" for ${tickText(tickMs)} failed, and won't be repeated.`;
      this.#locks.log.job('jobFailed', name, what, { error });
      if (repeats && running !== undefined)
        await holdDuring(this.#locks, this.#plan, running, facts.catchUpMs === undefined ? comingMs : NEVER);
    }
    if (this.#servedId !== request) return { delayMs: backOff(0) };
    this.servedMs = nowOf(this.#locks.clock);
    return { delayMs: 0 };
  }

  /** What `'repeat'` adds to the settings. @param leftMs the time until the tick is outdated */
  #repeatSettings(state: LockState, leftMs: number): JobSettings {
    const { repeats, maxHoldMs = NEVER, stopped } = this.#plan;
    if (!repeats) return {};
    // It would starve on a lock that `withLock` keeps busy, so it queues there. It leaves before the tick is outdated, or a run
    // ahead of it can be cut off. On a free lock, such a limit could be too short for a slow store.
    const limitMs = Math.max(0, Math.min(MAX_RETRY_MS, leftMs, maxHoldMs));
    const waitMs = state.holders.length === 0 ? 0 : Math.floor(limitMs / 2);
    return { takeOver: true, waitMs, signal: stopped };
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
