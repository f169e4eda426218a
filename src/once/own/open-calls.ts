import { AsyncLocalStorage } from 'node:async_hooks';
import { EngineUnavailableError } from '../../errors/index.ts';
import { systemClock, type Timer, turn, within } from '../../runtime/clock.ts';

/** How long `close` waits for an operation without `runMs`, which may hang forever. */
const CLOSE_WAIT_MS = 60_000;
/** How long it waits for the record of a run that never happened to be deleted. */
const CLEANUP_WAIT_MS = 5000;

interface OpenCall {
  /** Runs the call's operation, and keeps the process running for as long as `close` would wait for it. */
  during<T>(runMs: number | undefined, operation: () => Promise<T>): Promise<T>;
  leave(): void;
}

/** The calls of `once` that a store's `close` waits for (O10). */
export class OpenCalls {
  readonly #awaited = new Set<Promise<void>>();
  /** Each of these starts the time limit of an operation that has no `runMs`. */
  readonly #onClose = new Set<() => void>();
  /** Marks the operations that start during the drain, whose nested calls are still admitted. */
  readonly #operation = new AsyncLocalStorage<{ isAwaited: boolean }>();
  #count = 0;
  #state: 'open' | 'closing' | 'rejecting' = 'open';

  get isClosing(): boolean {
    return this.#state !== 'open';
  }

  /** Whether `close` would have nothing to wait for. */
  get isIdle(): boolean {
    return this.#awaited.size === 0;
  }

  /** Whether all calls have ended, even those that `close` has stopped waiting for. */
  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Admits a new call. @throws EngineUnavailableError if the store is closed */
  enter(key: string): OpenCall {
    if (this.#state === 'rejecting' && this.#operation.getStore()?.isAwaited !== true)
      throw new EngineUnavailableError(
        `The store of once is closed, so this call has not run "${key}".`,
        'definite',
      );
    this.#count += 1;
    let stopWaiting = this.#add();
    return {
      leave: () => {
        this.#count -= 1;
        stopWaiting();
      },
      during: async (runMs, operation) => {
        const current = { isAwaited: true };
        let timer: Timer | undefined;
        const setLimit = () => {
          timer?.cancel();
          timer = systemClock.setTimer(
            runMs ?? (this.isClosing ? CLOSE_WAIT_MS : Number.POSITIVE_INFINITY),
            () => {
              current.isAwaited = false;
              stopWaiting();
            },
          );
        };
        setLimit();
        if (runMs === undefined) this.#onClose.add(setLimit);
        try {
          return await (this.isClosing ? this.#operation.run(current, operation) : operation());
        } finally {
          this.#onClose.delete(setLimit);
          timer?.cancel();
          if (!current.isAwaited) stopWaiting = this.#add();
          current.isAwaited = false;
        }
      },
    };
  }

  /**
   * Makes `close` wait for a deletion that outlasts its call, and keeps the process running meanwhile. If a script ended first, the key
   * would stay blocked although its operation never ran.
   */
  addCleanup(deleted: Promise<void>): void {
    void within(systemClock, CLEANUP_WAIT_MS, deleted).then(this.#add());
  }

  /**
   * Waits for all calls. Rejecting a nested call would leave the outer outcome unknown. So it admits new calls until the earlier
   * ones have ended, and after that only those that are nested in the calls that it has admitted meanwhile.
   */
  async drain(): Promise<void> {
    this.#state = 'closing';
    for (const setLimit of this.#onClose) setLimit();
    await Promise.all(this.#awaited);
    // Lets a caller go on to its next step, such as the email after a charge.
    await turn();
    this.#state = 'rejecting';
    while (this.#awaited.size > 0) await Promise.all(this.#awaited);
  }

  /** @returns a function that ends the wait for this call */
  #add(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#awaited.add(promise);
    return () => {
      this.#awaited.delete(promise);
      resolve();
    };
  }
}
