import { EngineUnavailableError } from '../../errors/index.ts';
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
    for (let from = 0; from < early.length; from += BATCH_SIZE)
      await withCloseTimeout(
        clock,
        Promise.allSettled(early.slice(from, from + BATCH_SIZE).map((call) => service.ask(call))),
      );
    const close = () => service.ask({ method: 'closeSession', session: id });
    const { promise, resolve, reject } = withResolvers<unknown>();
    retries = retry(clock, close, whileUnknown(clock), { answered: resolve, failed: reject });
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
