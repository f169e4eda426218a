import { SKIPPED_LABEL, STOPPED_LABEL } from '../../../core/jobs/labels.ts';
import { AcquireTimeoutError } from '../../../errors/index.ts';
import type { Locks } from '../../../leases/locks.ts';
import { isOutage } from '../../../leases/retries.ts';
import type { Inspection } from '../../../protocol/service.ts';
import { linkedTo } from '../once-per/ask-for-tick.ts';
import { DISAGREEMENT, type Registration } from './agreement.ts';
import { missedTicksText } from './missed-ticks.ts';
import { nextStep } from './next-step.ts';
import { RequestedRuns } from './requested-runs.ts';
import { note, register, tickLabel } from './schedule-lock.ts';
import type { Plan } from './schedule-settings.ts';
import {
  backOff,
  delayWithin,
  MAX_RETRY_MS,
  nowOf,
  OWED_POLL_MS,
  pollDelay,
  sleep,
  type Wait,
} from './schedule-waits.ts';
import type { Memory } from './steps.ts';
import { TickRunner } from './tick-runner.ts';
import { NEVER } from './timetable.ts';

/** The longest delay after a step has failed, in ms. */
const MAX_STEP_RETRY_MS = 60_000;

/** One instance's loop for `every`. Each step reads the job's record, and does what `nextStep` decides. */
export class Schedule {
  readonly #locks: Locks;
  readonly #plan: Plan;
  readonly #requests: RequestedRuns;
  readonly #runner: TickRunner;
  #memory: Memory;
  #hasReportedChange = false;
  #isDescribed = false;
  /** Ends the current sleep, or the next one if the schedule is busy. */
  #alarm = new AbortController();

  constructor(locks: Locks, plan: Plan) {
    this.#locks = locks;
    this.#plan = plan;
    this.#requests = new RequestedRuns(locks, plan);
    this.#runner = new TickRunner(locks, plan, this.#requests);
    this.#memory = { startMs: plan.startMs };
  }

  /** Resolves when the schedule is stopped or has no further tick. It never rejects. */
  async run(): Promise<void> {
    const { clock } = this.#locks;
    const { name, stopped } = this.#plan;
    for (let failures = 0; !stopped.aborted;) {
      const sinceMs = nowOf(clock);
      let wait: Wait = { delayMs: backOff(0) };
      try {
        const state = await this.#locks.inspect(name);
        if (stopped.aborted) return;
        wait = await this.#step(state);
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

  /** Waits, and looks for a request every `pollMs` or when woken. That is no step, because a step could end the skip of J8. */
  async #wait({ untilMs = NEVER, delayMs = NEVER, watched }: Wait, sinceMs: number): Promise<void> {
    const { clock } = this.#locks;
    const { name, timetable, facts, stopped } = this.#plan;
    const pollMs = Math.min(facts.pollMs ?? NEVER, watched ? OWED_POLL_MS : NEVER);
    let endMs = clock.monotonicMs() + delayMs;
    const hasChanged = () => {
      const startMs = timetable.changedAfter(nowOf(clock));
      if (startMs === undefined) return false;
      // A function that now gives another tick is a changed schedule. With `catchUpMs`, that takes over the old one's tick anyway.
      this.#memory = { startMs: facts.catchUpMs === undefined ? startMs : nowOf(clock) };
      endMs = -NEVER;
      return true;
    };
    for (;;) {
      const { controller: alarm, unlink } = linkedTo(stopped);
      if (this.#alarm.signal.aborted) alarm.abort();
      this.#alarm = alarm;
      const leftMs = Math.min(endMs - clock.monotonicMs(), pollMs);
      await sleep(clock, { untilMs, delayMs: leftMs }, alarm.signal, sinceMs, hasChanged);
      unlink();
      this.#alarm = new AbortController();
      const nowMs = nowOf(clock);
      if (stopped.aborted || nowMs >= untilMs || nowMs < sinceMs || clock.monotonicMs() >= endMs) return;
      const state = await this.#locks.inspect(name).catch(() => undefined);
      if (state === undefined) continue;
      if (this.#requests.pendingIn(state) !== undefined) return;
      if (watched !== undefined && watched.doneTickMs !== state.doneTickMs) return;
    }
  }

  async #step(state: Inspection): Promise<Wait> {
    const nowMs = nowOf(this.#locks.clock);
    const { step, memory, reports } = nextStep(state, this.#plan, this.#memory, nowMs);
    this.#memory = memory;
    for (const { event, what } of reports) this.#report(event, what);
    switch (step.kind) {
      case 'sleep':
      case 'awaitReset':
        await this.#describe(state);
        return (
          (await this.#requests.runExtra(state, step.untilMs)) ?? {
            untilMs: step.untilMs,
            ...(step.kind === 'awaitReset' && { watched: state }),
          }
        );
      case 'skip':
        return this.#skip(state, step.nextMs);
      case 'paused':
        await this.#describe(state);
        // The time until this instance notices the end of the pause counts towards `catchUpMs`.
        return { delayMs: delayWithin(this.#plan.catchUpMs ?? NEVER, OWED_POLL_MS) };
      case 'poll':
        return {
          delayMs: pollDelay(nowMs - ((state.job?.running ?? state.job?.extraRun)?.startMs ?? nowMs)),
        };
      case 'register':
        return this.#register(step);
      case 'stop':
        await note(this.#locks, this.#plan, { [STOPPED_LABEL]: String(step.owedMs) });
        return { delayMs: delayWithin(step.slackMs, MAX_RETRY_MS) };
      case 'drop':
        return this.#runner.drop(step, state);
      case 'run':
        return this.#runner.run(
          step,
          state,
          () => {
            if (!this.#plan.repeats) this.#memory = { ...memory, usedMs: step.tickMs };
          },
          // The record may be removed before this instance reads it again.
          () => (this.#memory = { ...memory, doneMs: step.tickMs }),
        );
    }
  }

  /** Stores changed options once after the start, because a pause or a request needs them before the next run does. */
  async #describe({ job }: Inspection): Promise<void> {
    if (this.#isDescribed || job === undefined) return;
    if (JSON.stringify(job.schedule) !== JSON.stringify(this.#plan.facts))
      await note(this.#locks, this.#plan);
    this.#isDescribed = true;
  }

  async #skip({ job }: Inspection, nextMs: number): Promise<Wait> {
    await note(this.#locks, this.#plan, { [SKIPPED_LABEL]: tickLabel(nextMs) });
    this.#memory = { ...this.#memory, afterPauseMs: nextMs };
    const { by, reason } = job?.pause ?? {};
    this.#report(
      'jobMissed',
      `has skipped a tick, because ${by} has paused it${reason ? ` (${reason})` : ''}.`,
    );
    return { delayMs: 0 };
  }

  async #register(registration: Registration): Promise<Wait> {
    const { afterMs, nextMs, missedFromMs, replacesOther } = registration;
    const { name } = this.#plan;
    // Report first. If the response to the write gets lost, the next step finds no trace of the previous schedule.
    if (!this.#hasReportedChange) {
      // Instances that disagree, and restart between their ticks, would otherwise pass for a series of changes.
      if (replacesOther)
        this.#report('jobFailed', `replaces another schedule that has not run yet. ${DISAGREEMENT}`);
      if (missedFromMs !== undefined)
        this.#locks.log.ticksMissed(
          name,
          `${missedTicksText(name, missedFromMs, nextMs)}, because its schedule has changed.`,
        );
      this.#hasReportedChange = replacesOther || missedFromMs !== undefined;
    }
    if (nextMs !== NEVER) await register(this.#locks, this.#plan, registration);
    this.#memory = { ...this.#memory, floorMs: afterMs };
    return { untilMs: nextMs };
  }

  #report(event: 'jobFailed' | 'jobMissed', what: string, failure?: { readonly error: unknown }): void {
    const { name } = this.#plan;
    this.#locks.log.job(event, name, `The job "${name}" ${what}`, failure);
  }
}
