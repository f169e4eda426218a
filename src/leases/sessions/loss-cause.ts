/** Why a lease was lost, or is at risk. */

import type { Clock } from '../../runtime/clock.ts';
import { type Moment, now } from './deadline.ts';

export interface LossCause {
  /** A machine-readable cause for the log. */
  readonly cause: 'storeSilent' | 'storeForgot' | 'processPaused' | 'clockJumped' | 'broken' | 'maxHoldMs';
  /** A human-readable cause, which completes "The lease was lost:". */
  readonly reason: string;
  /** Whether the store has reported a forced release. A grant that is just missing is `broken` too, but may be a failover's loss. */
  readonly isForced?: boolean;
}

export const ENDED_BY_ENGINE: LossCause = {
  cause: 'storeForgot',
  reason:
    'the engine ended it before its TTL was over, which can mean that the store restarted without its data',
};

/**
 * The cause to report when a live session's grant is missing. Either the notification of a forced release was lost, or a
 * failover undid the grant.
 */
export function missingGrantCause(symptom: string): LossCause {
  return {
    cause: 'broken',
    reason: `${symptom}. Somebody broke the lock, or the store lost its last writes`,
  };
}

/**
 * A stall or clock jump is blamed for a missed renewal if it makes up this fraction of the elapsed time. That is enough,
 * because a renewal is due after a third of the TTL and overdue after half.
 */
const BLAME_FRACTION = 1 / 4;
/** A timer that is late by less than this, in ms, doesn't count as a stall. */
const JITTER_MS = 25;

const ADVICE =
  'Its event loop was blocked, or it was paused. Move long computations to a worker thread, or raise ttlMs';

/** Detects that the process has stalled, by measuring how late a timer fires. */
export class StallDetector {
  readonly #clock: Clock;
  #from: Moment;
  #expectedMs = 0;
  #earlierMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#from = now(clock);
  }

  /** Call this whenever the timer is set. */
  expectIn(delayMs: number): void {
    this.#earlierMs += this.#lateMs();
    this.#from = now(this.#clock);
    this.#expectedMs = delayMs;
  }

  forget(): void {
    this.#earlierMs = 0;
  }

  whyNotRenewed(renewedAt: Moment): LossCause {
    const passedMs = this.#since(renewedAt);
    const stalledMs = Math.round(this.#earlierMs + this.#lateMs());
    if (stalledMs > 0 && stalledMs >= passedMs * BLAME_FRACTION)
      return {
        cause: 'processPaused',
        reason: `this process did not run for ${stalledMs} ms or more. ${ADVICE}`,
      };
    const jumpMs = Math.round(this.#clock.wallMs() - renewedAt.wallMs - passedMs);
    if (jumpMs >= Math.max(JITTER_MS, passedMs * BLAME_FRACTION))
      return { cause: 'clockJumped', reason: `the clock of this machine jumped ${jumpMs} ms ahead` };
    return { cause: 'storeSilent', reason: 'the store was silent, or could not be reached' };
  }

  #lateMs(): number {
    const lateMs = this.#since(this.#from) - this.#expectedMs;
    return lateMs < JITTER_MS ? 0 : lateMs;
  }

  /** Also uses the time since boot, because the monotonic clock stops while the machine sleeps. */
  #since({ monotonicMs, sinceBootMs }: Moment): number {
    return Math.max(this.#clock.monotonicMs() - monotonicMs, this.#clock.sinceBootMs() - sinceBootMs);
  }
}
