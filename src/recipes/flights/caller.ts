import { AcquireAbortedError, AcquireTimeoutError, HeldError } from '../../errors/index.ts';
import { mentionHeldLocks } from '../../errors/timeout-errors.ts';
import type { CallerContext, Locks } from '../../leases/locks.ts';
import type { CheckedSettings } from '../../leases/options.ts';
import type { Timer } from '../../runtime/clock.ts';
import type { AnyFlightSettings } from './settings.ts';
import type { SingleUseGuard } from './single-use.ts';

export type Outcome = { readonly value: unknown } | { readonly error: unknown };

/** The flight that a caller belongs to. */
export interface CallerFlight {
  readonly name: string;
  onOverdue(caller: Caller): void;
  onGone(caller: Caller): void;
}

/** One call of `singleFlight`. */
export class Caller {
  /** Callers are numbered in the order of their calls. A read's result only goes to those that had called before it began (G1). */
  readonly number: number;
  readonly settings: AnyFlightSettings<unknown>;
  readonly checked: CheckedSettings;
  readonly context: CallerContext;
  /** How many calls of its `read` are in progress. */
  reads = 0;
  /** Whether its `compute` is running. Meanwhile it accepts no other result, not even a value that a read finds (G3). */
  isComputing = false;
  /**
   * The error that its `compute` threw after losing the lock. The caller then gets one more try, and this error if it times out.
   */
  lostLockFailure: { readonly error: unknown } | undefined;
  spending: SingleUseGuard | undefined;
  isOverdue = false;
  readonly #locks: Locks;
  readonly #flight: CallerFlight;
  readonly #heldNames: (() => string[]) | undefined;
  readonly #result = Promise.withResolvers<unknown>();
  /** Set when a read has found nothing. Only then does `waitMs` begin. */
  #untilMs: number | undefined;
  #timer: Timer | undefined;

  constructor(
    locks: Locks,
    flight: CallerFlight,
    number: number,
    settings: AnyFlightSettings<unknown>,
    checked: CheckedSettings,
  ) {
    this.number = number;
    this.settings = settings;
    this.checked = checked;
    this.context = locks.scopes.lend();
    this.#heldNames = locks.scopes.watchHeldNames();
    this.#locks = locks;
    this.#flight = flight;
    checked.signal?.addEventListener('abort', this.#onAbort);
  }

  get result(): Promise<unknown> {
    return this.#result.promise;
  }

  get isWaiting(): boolean {
    return this.#untilMs !== undefined;
  }

  /** What is left of `waitMs`. It never drops to 0, because an acquire takes 0 to mean one attempt without a time limit. */
  get leftMs(): number | undefined {
    const { waitMs } = this.checked;
    return waitMs && Math.max(1, Math.ceil((this.#untilMs ?? 0) - this.#locks.clock.monotonicMs()));
  }

  get timeout(): unknown {
    const { waitMs = 0 } = this.checked;
    if (this.lostLockFailure !== undefined) return this.lostLockFailure.error;
    if (waitMs === 0) return new HeldError(this.#flight.name);
    const error = new AcquireTimeoutError(this.#flight.name, waitMs);
    mentionHeldLocks(error, this.#heldNames);
    return error;
  }

  beginWait(): void {
    const { clock } = this.#locks;
    const { waitMs } = this.checked;
    this.#untilMs = clock.monotonicMs() + (waitMs ?? Number.POSITIVE_INFINITY);
    this.isOverdue = waitMs === 0;
    const onOverdue = () => {
      this.isOverdue = true;
      this.#flight.onOverdue(this);
    };
    // The lock and the user's functions keep the process running as long as they need it.
    if (waitMs) this.#timer = clock.setTimer(waitMs, onOverdue, { keepProcess: false });
  }

  settle(outcome: Outcome): void {
    this.#timer?.cancel();
    this.checked.signal?.removeEventListener('abort', this.#onAbort);
    this.context.leave();
    if ('value' in outcome) this.#result.resolve(outcome.value);
    else this.#result.reject(outcome.error);
    this.#flight.onGone(this);
  }

  readonly #onAbort = (): void =>
    this.settle({ error: new AcquireAbortedError(this.#flight.name, this.checked.signal?.reason) });
}
