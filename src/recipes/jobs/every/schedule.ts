import type { JobAction, Move } from '../../../core/jobs/job.ts';
import { NEVER } from '../../../core/jobs/known-ticks.ts';
import { isFreeFor } from '../../../core/jobs/owed.ts';
import { LISTEN_AFTER_EXTRA_RUN_MS, listensUntilMs } from '../../../core/jobs/requests.ts';
import { MAX_RETRY_MS, MAX_SKEW_MS } from '../../../core/jobs/ticks.ts';
import { AcquireTimeoutError } from '../../../errors/index.ts';
import type { Locks } from '../../../leases/locks.ts';
import { isOutage } from '../../../leases/retries.ts';
import type { Inspection } from '../../../protocol/service.ts';
import { linkedTo } from '../../../runtime/linked-signal.ts';
import { describeLastGap } from './missed-ticks.ts';
import { nextStep, type Seen, type Step } from './next-step.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, delayWithin, nowOf, OWED_POLL_MS, pollDelay, sleep, type Wait } from './schedule-waits.ts';
import { TickRunner } from './tick-runner.ts';

/** The longest delay after a step has failed, in ms. */
const MAX_STEP_RETRY_MS = 60_000;

/** One instance's loop for `every`. Each step reads the job's record, and does what `nextStep` decides. */
export class Schedule {
  readonly #locks: Locks;
  readonly #plan: Plan;
  readonly #runner: TickRunner;
  #sinceMs: number;
  #seen: Seen | undefined;
  /** Changed options are only stored once, so that two instances don't keep overwriting each other's. */
  #isDescribed = false;
  /** Until when an operator is likely to ask for a run. */
  #looksUntilMs = 0;
  /** Ends the current sleep, or the next one if the schedule is busy. */
  #alarm = new AbortController();

  constructor(locks: Locks, plan: Plan) {
    this.#locks = locks;
    this.#plan = plan;
    this.#runner = new TickRunner(locks, plan);
    this.#sinceMs = nowOf(locks.clock);
  }

  /** Resolves when the schedule is stopped or has no further tick. It never rejects. */
  async run(): Promise<void> {
    const { clock } = this.#locks;
    const { name, stopped } = this.#plan;
    for (let failures = 0; !stopped.aborted;) {
      const sinceMs = nowOf(clock);
      let wait: Wait = { delayMs: backOff(0) };
      try {
        const state = await this.#read(name);
        if (stopped.aborted) return;
        this.#expectRequests(state);
        wait = (await this.#rename(state)) ?? (await this.#step(state));
        failures = 0;
      } catch (error) {
        // The log already reports an outage, which is no reason to wait longer once the store is back.
        if (!(stopped.aborted || isOutage(error) || error instanceof AcquireTimeoutError)) {
          this.#report('jobFailed', 'could not start, and will be tried again.', { error });
          wait = { delayMs: backOff(failures++, MAX_STEP_RETRY_MS) };
        }
      }
      if (wait.untilMs === NEVER && wait.delayMs === undefined)
        return this.#report('jobMissed', 'has no further tick.');
      await this.#wait(wait, sinceMs);
    }
  }

  /** Makes the schedule look for a request of `runJob` now. */
  wake(): void {
    this.#alarm.abort();
  }

  /** Waits, and looks for a request every `pollMs` or when woken. That is no step, because a step would repeat its log entries. */
  async #wait({ untilMs = NEVER, delayMs = NEVER, stoppedAtMs }: Wait, sinceMs: number): Promise<void> {
    const { clock } = this.#locks;
    const { name, timetable, facts, stopped } = this.#plan;
    let endMs = clock.monotonicMs() + delayMs;
    // A function that now gives another tick is a changed schedule.
    const hasChanged = () => {
      const startMs = timetable.changedAfter(nowOf(clock));
      // With `catchUpMs`, it takes over the old one's tick anyway.
      if (startMs !== undefined) [this.#sinceMs, endMs] = [facts.catchUpMs ? nowOf(clock) : startMs, -NEVER];
      return endMs === -NEVER;
    };
    for (;;) {
      const { controller: alarm, unlink } = linkedTo(stopped);
      if (this.#alarm.signal.aborted) alarm.abort();
      this.#alarm = alarm;
      const { pollMs = nowOf(clock) < this.#looksUntilMs ? OWED_POLL_MS : NEVER } = facts;
      const leftMs = Math.min(endMs - clock.monotonicMs(), pollMs, stoppedAtMs ? OWED_POLL_MS : NEVER);
      await sleep(clock, { untilMs, delayMs: leftMs }, alarm.signal, sinceMs, hasChanged);
      unlink();
      this.#alarm = new AbortController();
      const nowMs = nowOf(clock);
      if (stopped.aborted || nowMs >= untilMs || nowMs < sinceMs || clock.monotonicMs() >= endMs) return;
      const state = await this.#locks.inspect(name).catch(() => undefined);
      if (state === undefined) continue;
      this.#expectRequests(state);
      if (this.#runner.pendingIn(state) !== undefined) return;
      if (stoppedAtMs && state.job?.cursor?.doneMs !== stoppedAtMs) return;
    }
  }

  /** @throws if the job exists, but its state has no cursor. Otherwise it would pass for a new job. */
  async #read(name: string): Promise<Inspection> {
    const state = await this.#locks.inspect(name);
    if (state.job === undefined || state.job.cursor !== undefined) return state;
    if (state.job.status === 'unknown') throw new Error('A later release has stored this job. Upgrade Pawl.');
    throw new Error('Its lock server is too old. Upgrade that first.');
  }

  #expectRequests({ job, doneTickMs = 0 }: Inspection): void {
    const untilMs = listensUntilMs(
      job?.status === 'failed' ? doneTickMs : undefined,
      job?.lastRun,
      job?.lastExtraRun,
    );
    // The job's state forgets an extra run when a tick starts, which can happen in the middle of a range.
    this.#looksUntilMs = Math.max(untilMs, this.#runner.servedMs + LISTEN_AFTER_EXTRA_RUN_MS);
  }

  /** Takes over the record of the job's old name, unless this name has its own. @returns `undefined` if there is nothing to take */
  async #rename({ job }: Inspection): Promise<Wait | undefined> {
    const { name, renamedFrom } = this.#plan;
    if (renamedFrom === undefined) return undefined;
    if (!isFreeFor(renamedFrom, job?.cursor && { ...job, cursor: job.cursor })) {
      if (this.#seen === undefined) await this.#reportLateRename(renamedFrom);
      return undefined;
    }
    const old = (await this.#read(renamedFrom)).job;
    // Another instance may have renamed it since our read of this name, so only a second read shows that.
    if (old?.pause?.renamedTo === name && !isInUse(job) && isInUse((await this.#locks.inspect(name)).job))
      return { delayMs: 0 };
    if (isInUse(old))
      return { delayMs: (await this.#send({ kind: 'rename', to: name }, renamedFrom)) ? 0 : backOff(0) };
    if (job === undefined)
      this.#report(
        'jobMissed',
        `starts as a new job, because the store has no job "${renamedFrom}" to rename.`,
      );
    return undefined;
  }

  /** If the option was added after this name's first tick, both names go on as jobs of their own. */
  async #reportLateRename(renamedFrom: string): Promise<void> {
    const { job } = await this.#locks.inspect(renamedFrom);
    if (isInUse(job))
      this.#report(
        'jobFailed',
        `can't take over "${renamedFrom}", because it already has ticks or a pause of its own. Any tick between the last run of "${renamedFrom}" and the first of this name has not run, so compare their histories. Then remove "${renamedFrom}" with "pawl reset-job", and delete renamedFrom.`,
      );
  }

  async #step(state: Inspection): Promise<Wait> {
    const { job } = state;
    const { catchUpMs = NEVER } = this.#plan.facts;
    const nowMs = nowOf(this.#locks.clock);
    // A clock that is set back must not leave anything that we remember in the future.
    this.#sinceMs = Math.min(this.#sinceMs, nowMs);
    const step = nextStep(state, this.#plan, this.#seen, this.#sinceMs, nowMs);
    const { kind, tickMs, nextMs = NEVER, move, reports } = step;
    for (const [event, what] of reports) this.#report(event, what);
    if (move !== undefined && kind !== 'run' && !(await this.#move(move, state, kind)))
      return { delayMs: backOff(0) };
    this.#remember(state, nowMs, kind === 'run' ? undefined : move);
    switch (kind) {
      case 'run':
        return this.#runner.run(step, state, (isOwn) => {
          if (this.#plan.repeats) return;
          const own = { schedule: move?.schedule, cursor: { doneMs: tickMs, tickMs, nextMs } };
          this.#seen = isOwn ? own : this.#seen && { ...this.#seen, takenMs: tickMs };
        });
      case 'restore':
        return { delayMs: 0 };
      case 'sleep':
        return (move && (await this.#runner.runExtra(state, tickMs))) ?? { untilMs: tickMs };
      case 'paused':
        // The time until this instance notices the end of the pause counts towards `catchUpMs`.
        return { delayMs: delayWithin(catchUpMs, OWED_POLL_MS) };
      case 'poll': {
        const run = job?.running ?? job?.extraRun;
        // After a lost run, its instance gets a whole second to take the lock back.
        return { delayMs: run ? pollDelay(this.#locks.clock, nowMs - run.startMs) : backOff(0) };
      }
      case 'stop':
        // After a skip to the present, the job has this long until it is too far behind again.
        return {
          delayMs: delayWithin(nextMs - tickMs + catchUpMs, MAX_RETRY_MS),
          stoppedAtMs: move?.cursor.doneMs,
        };
    }
  }

  #remember({ job, doneTickMs = -1 }: Inspection, nowMs: number, move?: Move): void {
    const { cursor, schedule } = move ?? job ?? {};
    if (cursor === undefined) return;
    // After a wrong clock, an operator removes the job, and it continues from here.
    if (Math.max(cursor.doneMs, doneTickMs) > nowMs + MAX_SKEW_MS)
      this.#seen = { schedule, cursor: { doneMs: nowMs } };
    else {
      const takenMs = doneTickMs > cursor.doneMs ? doneTickMs : undefined;
      this.#seen = { schedule, cursor, lastRun: job?.lastRun, isRunning: Boolean(job?.running), takenMs };
    }
  }

  /** Stores a move unless the record already agrees with it. @returns false if the record has changed since it was read */
  async #move(move: Move, { job }: Inspection, kind: Step['kind']): Promise<boolean> {
    const { cursor, schedule } = move;
    const isSame = job
      ? cursor.doneMs === job.cursor?.doneMs && cursor.nextMs === job.cursor.nextMs
      : cursor.nextMs === NEVER;
    const isDescribed =
      this.#isDescribed || !job || JSON.stringify(job.schedule) === JSON.stringify(schedule);
    const report = kind === 'sleep' ? describeLastGap(move, job) : undefined;
    let isRefused = false;
    try {
      isRefused = !(isSame && isDescribed) && !(await this.#send({ kind: 'move', move }));
    } finally {
      // If the response gets lost, nobody else would log these ticks.
      if (!isRefused && report !== undefined)
        this.#locks.log.ticksMissed(this.#plan.name, `The job "${this.#plan.name}" ${report}`);
    }
    this.#isDescribed ||= !isRefused;
    return !isRefused;
  }

  async #send(action: JobAction, name = this.#plan.name): Promise<boolean> {
    return (await this.#locks.operateJob(name, action)).kind === 'done';
  }

  #report(event: 'jobFailed' | 'jobMissed', what: string, failure?: { readonly error: unknown }): void {
    const { name } = this.#plan;
    this.#locks.log.job(event, name, `The job "${name}" ${what}`, failure);
  }
}

/** Whether a name has a job, and not only the record that a rename leaves behind. */
function isInUse(job: Inspection['job']): boolean {
  return job !== undefined && job.pause?.renamedTo === undefined;
}
