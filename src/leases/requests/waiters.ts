/** One call's wait for something to happen. */
export interface Wait {
  readonly promise: Promise<void>;
  /** Resolves the promise without the event. */
  readonly wake: () => void;
  /** Call this however the wait ends, so that nothing refers to it any more. */
  readonly stop: () => void;
}

/**
 * The calls that are waiting for an event, such as the end of a lease.
 *
 * A promise would be simpler, but a reaction can't be removed from it. A leader holds its lease for weeks, and every
 * `Promise.race([step, lease.ended])` would keep its caller, and the caller's async context, in memory for that long.
 */
export class Waiters {
  readonly #wakes = new Set<() => void>();

  /** Waits until any of these is woken. */
  static waitForAny(...all: readonly Waiters[]): Wait {
    const { promise, resolve: wake } = Promise.withResolvers<void>();
    for (const each of all) each.#wakes.add(wake);
    const stop = () => {
      for (const each of all) each.#wakes.delete(wake);
    };
    return { promise, wake, stop };
  }

  /** Wakes the calls that are waiting at this moment. */
  wakeAll(): void {
    for (const wake of this.#wakes) wake();
  }
}
