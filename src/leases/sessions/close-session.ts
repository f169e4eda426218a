import { EngineUnavailableError, isPawlError, type PawlError } from '../../errors/index.ts';
import type { CallOf } from '../../protocol/calls.ts';
import { withResolvers } from '../../runtime/builtins.ts';
import { type Clock, type Timer, within } from '../../runtime/clock.ts';
import type { ClientContext } from '../context.ts';
import { retry, whileUnknown } from '../retries.ts';

/** How long each step of closing a session waits for the store, in ms. */
export const CLOSE_TIMEOUT_MS = 5000;
/** The most requests that one step removes. */
const BATCH_SIZE = 256;

/**
 * Removes all requests of a session from the store, and ends the session. Many requests are removed in steps, so this goes on as
 * long as the store responds. If it does not, the event `closeFailed` names the locks, and the session expires by itself.
 *
 * @param cancels one call for each request of the session
 * @param unusedJobs the cancels of jobs that have given up earlier, but may have been granted their tick since
 * @returns whether the store has confirmed the end
 */
export async function closeSession(
  context: ClientContext,
  { id, ttlMs }: { readonly id: string; readonly ttlMs: number },
  cancels: readonly CallOf<'cancel'>[],
  unusedJobs: readonly CallOf<'cancel'>[],
): Promise<boolean> {
  const { clock, service, emitter } = context;
  let retries: Timer | undefined;
  try {
    // `closeSession` removes all remaining requests, but can't reopen the tick of an unused grant. So cancel those first.
    const early = unusedJobs.concat(cancels.filter((call) => call.unused || cancels.length > BATCH_SIZE));
    const failed = new Map<CallOf<'cancel'>, PawlError>();
    const cancel = async (call: CallOf<'cancel'>) => {
      failed.delete(call);
      try {
        await service.ask(call);
      } catch (error) {
        if (call.unused && isPawlError(error) && error.retryable) failed.set(call, error);
      }
    };
    for (let from = 0; from < early.length; from += BATCH_SIZE)
      await withCloseTimeout(clock, Promise.all(early.slice(from, from + BATCH_SIZE).map(cancel)));

    const mayRetry = whileUnknown(clock);
    let tries = 0;
    const close = async () => {
      tries += 1;
      // The failed cancels of jobs share this step's attempts and its timeout, so that an outage doesn't delay closing twice.
      if (failed.size > 0) await Promise.all([...failed.keys()].map(cancel));
      // The last attempt closes the session regardless. Its expiry would use up the tick too, and block its other locks until then.
      for (const error of failed.values()) if (mayRetry(error, tries)) throw error;
      return service.ask({ method: 'closeSession', session: id });
    };
    const { promise, resolve, reject } = withResolvers<unknown>();
    retries = retry(clock, close, mayRetry, { answered: resolve, failed: reject });
    await withCloseTimeout(clock, promise);
    return true;
  } catch (error) {
    retries?.cancel();
    const names = [...new Set(cancels.flatMap((cancel) => cancel.names))];
    if (names.length > 0) emitter.emit('closeFailed', { names, ttlMs, error });
    return false;
  }
}

async function withCloseTimeout(clock: Clock, step: Promise<unknown>): Promise<void> {
  if ((await within(clock, CLOSE_TIMEOUT_MS, step)) !== undefined) return;
  throw new EngineUnavailableError(`The store did not respond within ${CLOSE_TIMEOUT_MS} ms.`, 'indefinite');
}
