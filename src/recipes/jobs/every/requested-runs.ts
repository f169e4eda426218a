import type { RunRequest } from '../../../core/jobs/job.ts';
import { EXTRA_LABEL, NEXT_LABEL, REQUEST_LABEL, timeIn } from '../../../core/jobs/labels.ts';
import { tickText } from '../../../core/jobs/ticks.ts';
import type { Lease } from '../../../leases/lease.ts';
import type { Locks } from '../../../leases/locks.ts';
import type { LockState } from '../../../protocol/service.ts';
import { callJob } from './call-job.ts';
import { holdDuring } from './schedule-lock.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, nowOf, type Wait } from './schedule-waits.ts';
import { NEVER } from './timetable.ts';

/** One instance's side of `runJob`. */
export class RequestedRuns {
  readonly #locks: Locks;
  readonly #plan: Plan;
  /** The latest request that this instance has served. A restore of the store can bring it back. */
  #servedId: string | undefined;

  constructor(locks: Locks, plan: Plan) {
    this.#locks = locks;
    this.#plan = plan;
  }

  /** The job's request, unless this instance has already served it. */
  pendingIn({ job }: LockState): RunRequest | undefined {
    return job?.request?.id === this.#servedId ? undefined : job?.request;
  }

  /** The request that an ordinary run of this tick would serve. */
  pendingFor(tickMs: number, state: LockState): RunRequest | undefined {
    const request = this.pendingIn(state);
    return (request?.tickMs ?? tickMs) === tickMs ? request : undefined;
  }

  noteServed({ id }: RunRequest): void {
    this.#servedId = id;
  }

  /**
   * Runs a past tick outside the schedule, if this instance is the one that takes the request. Only call this if its next step is
   * to sleep, because the record alone doesn't always show that no tick is due.
   *
   * @param comingMs the tick that the schedule runs next
   * @returns `undefined` if there is no request for an extra run
   * @throws the errors of `oncePer` that keep the run from starting
   */
  async runExtra(state: LockState, comingMs: number): Promise<Wait | undefined> {
    const request = this.pendingIn(state);
    if (request === undefined || request.isOwed) return undefined;
    const { name, timetable, settings, oncePer, repeats, catchUpMs } = this.#plan;
    const { id, hasRun, tickMs = this.#latestTick(state) } = request;
    if (tickMs >= comingMs) return undefined;
    let isTaken = false;
    let running: Promise<unknown> | undefined;
    const notTaken = new Error('It has not started, because its instance could not confirm the request.');
    const callback = async (lease: Lease) => {
      // Another instance may have been faster, or an operator may have paused the job.
      isTaken = (await this.#locks.inspect(name)).job?.extraRun?.request?.id === id;
      if (!isTaken) throw notTaken;
      this.noteServed(request);
      // The store can't check the ticks of a function.
      if (request.tickMs !== undefined && !hasRun && !timetable.has(tickMs))
        throw new Error(
          `It has not started, because that is not one of its ticks. The closest is ${tickText(timetable.closestTo(tickMs))}.`,
        );
      running = callJob(this.#plan, lease, tickMs);
      return running.finally(() => (running = undefined));
    };
    const owner = { ...settings.owner, [REQUEST_LABEL]: id, [EXTRA_LABEL]: String(tickMs) };
    try {
      await oncePer({
        name,
        tick: { exactly: tickMs },
        settings: { ...settings, owner },
        callback,
        isExtra: true,
      });
    } catch (error) {
      if (!isTaken && error !== notTaken) throw error;
      const what = `The requested run of the job "${name}" for ${tickText(tickMs)} failed, and won't be repeated.`;
      if (isTaken) this.#locks.log.job('jobFailed', name, what, { error });
      if (repeats && running !== undefined)
        await holdDuring(this.#locks, this.#plan, running, catchUpMs === undefined ? comingMs : NEVER);
    }
    return { delayMs: isTaken ? 0 : backOff(0) };
  }

  /**
   * The tick of the last run, unless a later one has been skipped. If the job has moved from 03:00 to 04:00 since that run,
   * running 04:00 would bill the same day under a second time.
   */
  #latestTick({ job }: LockState): number {
    const latestMs = this.#plan.timetable.latest(nowOf(this.#locks.clock)) ?? NEVER;
    const run = job?.running ?? job?.lastRun;
    if (!run) return latestMs;
    const followingMs = timeIn(run.owner, NEXT_LABEL) ?? run.tickMs;
    const isSkipped =
      latestMs !== NEVER && latestMs >= followingMs && latestMs > (job?.ticksAfterMs ?? -NEVER);
    return isSkipped ? latestMs : run.tickMs;
  }
}
