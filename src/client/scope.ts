import { AsyncLocalStorage } from 'node:async_hooks';
import { withResolvers } from '../builtins.ts';
import type { Clock } from '../clock.ts';
import type { Lease } from './lease.ts';
import { NEVER_MS } from './retries.ts';

/** The work of one `withLock` call. Nested calls for the same lock can use the same lease, one after another. */
export class Scope {
  readonly lease: Lease;
  /** The number of permits of a semaphore, or `null` for a lock. */
  readonly permits: number | null;
  readonly outer: Scope | undefined;
  #over = false;
  /** Resolves when all nested calls have ended. `undefined` if there are none. */
  #busy: Promise<void> | undefined;

  constructor(lease: Lease, permits: number | null, outer: Scope | undefined) {
    this.lease = lease;
    this.permits = permits;
    this.outer = outer;
  }

  /** Whether the work has ended. A nested call that the work did not await may still begin after that. */
  get over(): boolean {
    return this.#over;
  }

  /**
   * Queues a nested call.
   *
   * @returns `before` resolves when all earlier nested calls have ended; `undefined` if there are none. Call `leave` when the
   *   nested call has ended.
   */
  enter(): { readonly before: Promise<void> | undefined; readonly leave: () => void } {
    const before = this.#busy;
    const { promise: left, resolve: leave } = withResolvers<void>();
    const busy = Promise.all([before, left]).then(() => {
      if (this.#busy === busy) this.#busy = undefined;
    });
    this.#busy = busy;
    return { before, leave };
  }

  /** Called when the work has ended. Waits for the nested calls that are still running. */
  async end(): Promise<void> {
    this.#over = true;
    await this.#busy;
  }
}

/** Finds the `withLock` calls that the current code is part of. */
export class Scopes {
  readonly #clock: Clock;
  readonly #current = new AsyncLocalStorage<Scope>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `work` with this lease. Then waits for nested calls that `work` did not await, and keeps the process running. */
  async run<T>(lease: Lease, permits: number | null, work: () => Promise<T>): Promise<T> {
    const scope = new Scope(lease, permits, this.#current.getStore());
    // `work` may only wait for the signal of the lease. That does not keep the process running, so this timer does.
    const running = this.#clock.setTimer(NEVER_MS, () => {});
    try {
      return await this.#current.run(scope, work);
    } finally {
      await scope.end();
      running.cancel();
    }
  }

  /** Finds the innermost `withLock` call for this lock around the current code. Ignores calls that have ended. */
  find(name: string): Scope | undefined {
    for (let scope = this.#current.getStore(); scope !== undefined; scope = scope.outer) {
      const { lease, over } = scope;
      if (lease.name === name && !over && (lease.held || lease.state === 'lost')) return scope;
    }
    return undefined;
  }
}
