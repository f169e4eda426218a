import { isPawlError } from '../../errors/index.ts';
import type { CallOf } from '../../protocol/calls.ts';

type Cancel = CallOf<'cancel'>;

/**
 * The jobs of one session that gave up without running, but that the store may still have or get, because their acquire or their
 * cancel had no response. Only a cancel with `unused` reopens a tick that was granted in the meantime. Any other removal uses it
 * up, and that includes closing the session (J2).
 */
export class UnusedJobs {
  readonly #cancels = new Map<string, Cancel>();
  #isCanceling = false;

  get size(): number {
    return this.#cancels.size;
  }

  get cancels(): Cancel[] {
    return [...this.#cancels.values()];
  }

  has(request: string): boolean {
    return this.#cancels.has(request);
  }

  /** Remembers the request that this call cancels, if it is a job that never ran. */
  add(call: Cancel): void {
    if (call.unused === true) this.#cancels.set(call.request, call);
  }

  /**
   * Cancels all of the jobs, unless that is already in progress. Never rejects.
   *
   * @returns whether the session can be closed now. A late acquire can still arrive, so close it immediately.
   */
  async cancelAll(send: (call: Cancel) => Promise<unknown>): Promise<boolean> {
    if (this.#isCanceling) return false;
    this.#isCanceling = true;
    const results = await Promise.allSettled(this.cancels.map(send));
    this.#isCanceling = false;
    const isWorthRepeating = (result: PromiseSettledResult<unknown>) =>
      result.status === 'rejected' && isPawlError(result.reason) && result.reason.retryable;
    return results.length === this.size && !results.some(isWorthRepeating);
  }

  clear(): void {
    this.#cancels.clear();
  }
}
