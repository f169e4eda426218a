/** What an instance of `every` can do next, and what it remembers meanwhile. `next-step.ts` decides. */

import type { LatestRun } from '../../../core/jobs/labels.ts';
import type { Registration } from './agreement.ts';

/** What an instance carries from one step to the next. */
export interface Memory {
  readonly startMs: number;
  /** The schedule owes no tick up to this time. It is missing until the record has had this schedule. */
  readonly floorMs?: number | undefined;
  /** The last done tick that this instance has read, in case the record disappears. */
  readonly doneMs?: number | undefined;
  /** With `'skip'`, the last tick that this instance has started, or has seen the store forget. It never starts that tick again. */
  readonly usedMs?: number | undefined;
  /** The tick that follows the last one that this instance has logged as skipped by a pause. */
  readonly afterPauseMs?: number | undefined;
  readonly seenRun?: LatestRun | undefined;
  /** Another schedule's unfinished run, as last read. It stays out of `seenRun`, so that J8 still judges it once it is done. */
  readonly inheritedRun?: LatestRun | undefined;
  /** Whether another schedule has run since this one started. */
  readonly hasMetOther?: boolean;
}

export interface Run {
  /** A tick is dropped if it would start later than `maxLateMs` allows. */
  readonly kind: 'run' | 'drop';
  readonly tickMs: number;
  /** The tick that follows it in its own schedule, or `NEVER`. */
  readonly nextMs: number;
  /** The first of the earlier ticks that this run leaves behind. */
  readonly missedFromMs: number | undefined;
  /** What to log about those ticks, if this instance gets the run. */
  readonly missed: string | undefined;
}

export type Step =
  | Registration
  | Run
  /** `untilMs` is `NEVER` if the schedule has ended. */
  | { readonly kind: 'sleep'; readonly untilMs: number }
  /** The job's last tick lies in the future, so its ticks are skipped unless an operator corrects that. */
  | { readonly kind: 'awaitReset'; readonly untilMs: number }
  /** A pause has skipped the ticks before `nextMs`, and no instance has noted that yet. */
  | { readonly kind: 'skip'; readonly nextMs: number }
  /** The job is paused, and owes a tick that it will run afterwards. */
  | { readonly kind: 'paused' }
  /** Nobody queues behind a run, because by its end the tick may be outdated. */
  | { readonly kind: 'poll' }
  /** After a reset to the present, the job has `slackMs` until it is too far behind again. */
  | { readonly kind: 'stop'; readonly owedMs: number; readonly slackMs: number };

/** An entry for the log. `what` completes "The job … ". */
export interface Report {
  readonly event: 'jobFailed' | 'jobMissed';
  readonly what: string;
}

export interface Decision {
  readonly step: Step;
  readonly memory: Memory;
  readonly reports: readonly Report[];
}
