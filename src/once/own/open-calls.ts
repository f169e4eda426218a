import { EngineUnavailableError } from '../../errors/index.ts';
import { systemClock, turn } from '../../runtime/clock.ts';

/** The calls of `once` that a store's `close` waits for (O10). */
export class OpenCalls {
  readonly #calls = new Set<Promise<void>>();
  #state: 'open' | 'closing' | 'rejecting' = 'open';

  get isClosing(): boolean {
    return this.#state !== 'open';
  }

  /** Admits a new call. @throws EngineUnavailableError if the store is closed */
  enter(key: string): OpenCall {
    if (this.#state === 'rejecting')
      throw new EngineUnavailableError(
        `The store of once is closed, so this call has not run "${key}".`,
        'definite',
      );
    let leave = this.#add();
    return {
      leave: () => leave(),
      during: async (runMs, operation) => {
        let isOverdue = false;
        const timer = systemClock.setTimer(runMs ?? 60_000, () => {
          isOverdue = true;
          leave();
        });
        try {
          return await operation();
        } finally {
          timer.cancel();
          if (isOverdue) leave = this.#add();
        }
      },
    };
  }

  /**
   * Waits for all calls. It admits new ones until the earlier ones have ended, because they may be nested in those, and rejecting
   * a nested call would leave the outer outcome unknown.
   */
  async drain(): Promise<void> {
    this.#state = 'closing';
    await Promise.all(this.#calls);
    // Lets a caller go on to its next step, such as the email after a charge.
    await turn();
    this.#state = 'rejecting';
    while (this.#calls.size > 0) await Promise.all(this.#calls);
  }

  /** @returns a function that ends the wait for this call */
  #add(): () => void {
    let end: () => void;
    const call = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.#calls.add(call);
    return () => {
      this.#calls.delete(call);
      end();
    };
  }
}

interface OpenCall {
  /** Runs the call's operation. `close` stops waiting for it after `runMs`, because it may hang forever. */
  during<T>(runMs: number | undefined, operation: () => Promise<T>): Promise<T>;
  leave(): void;
}
