import { DROPPED_LABEL, FOLLOWS_LABEL, MISSED_LABEL, NEXT_LABEL } from '../../../core/jobs/labels.ts';
import { pausedMs } from '../../../core/jobs/pauses.ts';
import { tickText } from '../../../core/jobs/ticks.ts';
import type { Lease } from '../../../leases/lease.ts';
import type { Locks } from '../../../leases/locks.ts';
import type { LockState } from '../../../protocol/service.ts';
import { isError } from '../../../runtime/builtins.ts';
import type { Timer } from '../../../runtime/clock.ts';
import type { JobSettings } from '../once-per/once-per.ts';
import { callJob } from './call-job.ts';
import type { RequestedRuns } from './requested-runs.ts';
import { holdDuring, tickLabel } from './schedule-lock.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, delayWithin, MAX_RETRY_MS, nowOf, OWED_POLL_MS, type Wait } from './schedule-waits.ts';
import type { Run } from './steps.ts';
import { NEVER } from './timetable.ts';

/** A call that takes less than this may start its tick even if the next one is due, so that a slow store can't stop a job, in ms. */
const GRACE_MS = 5000;

/** Runs the ticks of one schedule through `oncePer`, and spaces out the attempts at a tick that fails. */
export class TickRunner {
  readonly #locks: Locks;
  readonly #plan: Plan;
  readonly #requests: RequestedRuns;
  /** The tick that this instance has last started, how often, and when it may do so again, on the monotonic clock. */
  #tried: { readonly tickMs: number; readonly runs: number; readonly againMs: number } | undefined;

  constructor(locks: Locks, plan: Plan, requests: RequestedRuns) {
    this.#locks = locks;
    this.#plan = plan;
    this.#requests = requests;
  }

  /**
   * @param state the record from which the run was decided
   * @param onStart is called if this instance gets the tick
   * @param onDone is called if the store says that the tick is done
   * @throws the errors of `oncePer` that keep the run from starting
   */
  async run(run: Run, state: LockState, onStart: () => void, onDone: () => void): Promise<Wait> {
    const { clock, log } = this.#locks;
    const { name, oncePer, repeats, catchUpMs, maxLateMs = NEVER, stopped } = this.#plan;
    const { tickMs, nextMs, missed } = run;
    const askedMs = nowOf(clock);
    const outdatedAtMs = catchUpMs === undefined ? Math.min(nextMs, tickMs + maxLateMs + 1) : NEVER;
    const { runs = 0, againMs = -NEVER } = this.#tried?.tickMs === tickMs ? this.#tried : {};
    const request = this.#requests.pendingFor(tickMs, state);
    if (againMs > clock.monotonicMs() && request === undefined)
      return { untilMs: outdatedAtMs, delayMs: Math.min(againMs - clock.monotonicMs(), OWED_POLL_MS) };

    let running: Promise<unknown> | undefined;
    let isOver = false;
    let overrun: Timer | undefined;
    const start = async (lease: Lease) => {
      onStart();
      if (request !== undefined) this.#requests.noteServed(request);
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
    const settings = {
      ...this.#settingsFor(run, state),
      ...this.#repeatSettings(state, outdatedAtMs - askedMs),
    };
    try {
      const job = {
        name,
        tick: { exactly: tickMs },
        settings,
        callback: (lease: Lease) => (running = start(lease)),
      };
      const result = await oncePer(job);
      if (!result.ran && result.because === 'done') onDone();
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
   * Uses up a tick without calling the job, so that only one instance logs it, and none runs it later.
   *
   * @throws the errors of `oncePer`
   */
  async drop(run: Run, state: LockState): Promise<Wait> {
    const { name, oncePer } = this.#plan;
    const { tickMs, missed } = run;
    const { lastRun } = state.job ?? {};
    const before =
      lastRun?.tickMs === tickMs && lastRun.error ? ` Its last attempt failed: ${lastRun.error}` : '';
    const why = `would have started later than maxLateMs allows.${before}`;
    const dropped = new Error(`It ${why}`);
    const callback = () => {
      const what = `The job "${name}" drops its tick ${tickText(tickMs)}, which ${why}`;
      this.#locks.log.ticksMissed(name, missed === undefined ? what : `${missed} ${what}`);
      throw dropped;
    };
    const settings = this.#settingsFor(run, state, { [DROPPED_LABEL]: '1' });
    await oncePer({ name, tick: { exactly: tickMs }, settings, callback }).catch((error: unknown) => {
      if (error !== dropped) throw error;
    });
    return { delayMs: backOff(0) };
  }

  /**
   * The settings of a run whose grant uses up its tick. Such a call doesn't queue, because a grant to an instance that has crashed
   * in the queue would lose the tick. For the same reason, stopping the schedule doesn't abort it.
   */
  #settingsFor({ tickMs, nextMs, missedFromMs }: Run, state: LockState, labels = {}): JobSettings {
    const { timetable, settings, catchUpMs } = this.#plan;
    const latest = state.job?.running ?? state.job?.lastRun;
    const owner = {
      ...settings.owner,
      [NEXT_LABEL]: tickLabel(nextMs),
      ...(missedFromMs !== undefined && { [MISSED_LABEL]: String(missedFromMs) }),
      ...(catchUpMs !== undefined && { [FOLLOWS_LABEL]: String(latest?.tickMs ?? 0) }),
      ...labels,
    };
    const { overdueAfterMs = timetable.overdueAfterMs(tickMs, state.doneTickMs) } = settings;
    return { ...settings, owner, overdueAfterMs };
  }

  /** What `'repeat'` adds to those settings. @param leftMs the time until the tick is outdated */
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
