import { AsyncLocalStorage } from 'node:async_hooks';
import { disableStorage, withResolvers } from '../runtime/builtins.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { type Lease, requestOf } from './lease.ts';
import { NEVER_MS } from './retries.ts';

/** The work of one `withLock` call. Nested calls for the same lock can use the same lease, one after another. */
export class Scope {
  /** The number of permits of a semaphore, or `null` for a lock. */
  readonly permits: number | null;
  readonly outer: Scope | undefined;
  #lease: Lease | undefined;
  /** Resolves when all nested calls have ended. `undefined` if there are none. */
  #busy: Promise<void> | undefined;

  constructor(lease: Lease, permits: number | null, outer: Scope | undefined) {
    this.#lease = lease;
    this.permits = permits;
    // Skips ended scopes, or work that schedules its own next run would build an endless chain.
    let running = outer;
    while (running !== undefined && running.lease === undefined) running = running.outer;
    this.outer = running;
  }

  /** `undefined` after the work has ended. Timers and sockets that the work made still refer to the scope, but not to the lease. */
  get lease(): Lease | undefined {
    return this.#lease;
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

  /** Called when the work has ended. @returns resolves when the nested calls have ended; `undefined` if there are none */
  end(): Promise<void> | undefined {
    this.#lease = undefined;
    return this.#busy;
  }
}

/** A `withLock` call whose work is running. */
export interface Surrounding {
  readonly scope: Scope;
  readonly lease: Lease;
}

export type WorkResult<T> = { readonly value: Awaited<T> } | { readonly error: unknown };

/** Finds the `withLock` calls that the current code is part of. */
export class Scopes {
  readonly #clock: Clock;
  readonly #current = new AsyncLocalStorage<Scope>();
  #running = 0;
  /** Work may only wait for the signal of its lease. That does not keep the process running, so this timer does. */
  #keepProcess: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs `work` with this lease. Then waits for nested calls that `work` did not await. Once the lease is cut off, waits for
   * neither, and gives the error of the cut.
   */
  run<T>(lease: Lease, permits: number | null, work: (lease: Lease) => T): Promise<WorkResult<T>> {
    const request = requestOf(lease);
    const { onCutOff: outer } = request;
    this.#running += 1;
    if (!this.#isClosed) this.#keepProcess ??= this.#clock.setTimer(NEVER_MS, () => {});
    return new Promise((resolve) => {
      let isOver = false;
      const end = (result: WorkResult<T>) => {
        if (isOver) return;
        isOver = true;
        request.onCutOff = outer;
        this.#running -= 1;
        this.#tidyUp();
        resolve(result);
      };
      const onCutOff = () => {
        end({ error: request.cutOff });
        outer?.();
      };
      // V8 would allocate a function that is assigned in place as a long-lived object, and keep the whole call with it.
      request.onCutOff = onCutOff;
      if (request.cutOff !== undefined) end({ error: request.cutOff });
      else void this.#runToEnd(new Scope(lease, permits, this.#current.getStore()), lease, work).then(end);
    });
  }

  async #runToEnd<T>(scope: Scope, lease: Lease, work: (lease: Lease) => T): Promise<WorkResult<T>> {
    try {
      return { value: await this.#current.run(scope, work, lease) };
    } catch (error) {
      return { error };
    } finally {
      const nested = scope.end();
      if (nested !== undefined) await nested;
    }
  }

  /** Finds the innermost `withLock` call for any of these locks around the current code. Ignores calls that have ended. */
  find(locks: readonly { readonly name: string }[]): Surrounding | undefined {
    for (let scope = this.#current.getStore(); scope !== undefined; scope = scope.outer) {
      const { lease } = scope;
      if (lease === undefined) continue;
      const hasOne = requestOf(lease).grants.some(({ name }) => locks.some((lock) => lock.name === name));
      if (hasOne && (lease.held || lease.state === 'lost')) return { scope, lease };
    }
    return undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#tidyUp();
  }

  #tidyUp(): void {
    if (this.#running > 0 && !this.#isClosed) return;
    this.#keepProcess?.cancel();
    this.#keepProcess = undefined;
    if (this.#isClosed && this.#running === 0) disableStorage(this.#current);
  }
}
