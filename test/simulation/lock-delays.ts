import type { Lease } from '../../src/leases/lease.ts';
import type { SimulatedTime } from '../../src/testing/index.ts';
import type { SimulatedProcess } from './process.ts';
import type { Granted, StoredAcquire, WatchedStore } from './stored-acquires.ts';
import { Violation } from './timeline.ts';

export interface DelayedLeaseOptions {
  readonly lease: Lease;
  /** The text that identifies the acquire in the store. See {@link Observations}. */
  readonly asked: string;
  readonly askedAtMs: number;
  readonly ttlMs: number;
  readonly lockDelayMs: number;
  readonly process: SimulatedProcess;
  readonly time: SimulatedTime;
}

/** A lease with a lock-delay. If the client loses the lease, the lock must stay closed for the time of the lock-delay. */
export class DelayedLease {
  readonly #options: DelayedLeaseOptions;
  readonly #grant: Granted;
  readonly #grantedAtMs: number;
  #deadlineMs = 0;
  /** Whether the client has released the lock, or has tried to. Then there is no lock-delay. */
  #isGivenBack = false;

  constructor(options: DelayedLeaseOptions) {
    const { lease, time } = options;
    this.#options = options;
    this.#grant = { lock: lease.name, token: lease.token, slot: lease.slot };
    this.#grantedAtMs = time.nowMs;
    this.held();
  }

  get ttlMs(): number {
    return this.#options.ttlMs;
  }

  get lockDelayMs(): number {
    return this.#options.lockDelayMs;
  }

  /** Call this when the client has checked its lease, and still has it. */
  held(): void {
    const { lease, time } = this.#options;
    this.#deadlineMs = Math.max(this.#deadlineMs, time.nowMs + lease.remainingMs);
  }

  givenBack(): void {
    this.#isGivenBack = true;
  }

  /** @throws Violation if the lock was free too soon after the client lost it. */
  check(store: WatchedStore): void {
    const { asked, askedAtMs, lockDelayMs, process } = this.#options;
    const own = store.acquires(asked).find((each) => each.has(this.#grant));
    if (own === undefined || own.isShaken || this.#isGivenBack || process.stopped) return;
    // The lock-delay has its own session, which is opened before the acquire is committed. If the commit takes long, this session
    // may end too soon.
    if (own.fromMs - askedAtMs > lockDelayMs) return;
    if (own.untilMs >= this.#closedUntilMs) return;
    throw new Violation(this.#describe(own));
  }

  get #closedUntilMs(): number {
    const { askedAtMs, ttlMs, lockDelayMs } = this.#options;
    // The delay begins with the last renewal after the grant. If there was none, it begins with the acquire.
    const isRenewed = this.#deadlineMs - ttlMs >= this.#grantedAtMs;
    const endsAtMs = isRenewed ? this.#deadlineMs : Math.min(this.#deadlineMs, askedAtMs + ttlMs);
    return endsAtMs + lockDelayMs;
  }

  #describe({ untilMs }: StoredAcquire): string {
    const { lock, token } = this.#grant;
    const [untilAt, closedAt] = [untilMs.toFixed(1), this.#closedUntilMs.toFixed(1)];
    return `L1: "${lock}" was free at ${untilAt} ms after token ${token} was lost, and its lock-delay lasts until ${closedAt} ms`;
  }
}
