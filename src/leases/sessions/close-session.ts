import { EngineUnavailableError } from '../../errors/index.ts';
import type { CallOf } from '../../protocol/calls.ts';
import { type Clock, within } from '../../runtime/clock.ts';
import type { ClientContext } from '../context.ts';
import { isOutage, retry, whileUnknown } from '../retries.ts';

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
  try {
    // `closeSession` removes all remaining requests, but can't reopen the tick of an unused grant. So cancel those first.
    const early = unusedJobs.concat(cancels.filter((call) => call.unused || cancels.length > BATCH_SIZE));
    const overrunMs = early.length === 0 ? 0 : await cancelAll(context, early);
    const close = () => service.ask({ method: 'closeSession', session: id });
    await retryWithin(clock, CLOSE_TIMEOUT_MS - overrunMs, close);
    return true;
  } catch (error) {
    const names = [...new Set(cancels.flatMap((cancel) => cancel.names))];
    if (names.length > 0) emitter.emit('closeFailed', { names, ttlMs, error });
    return false;
  }
}

/**
 * Cancels requests in batches, and repeats those cancels of jobs that have failed with their connection.
 *
 * @returns the overrun in ms: how long the repeats went on after the last batch's timeout, or 0. The caller subtracts it from the
 *   timeout of `closeSession`, so that repeats don't make `close()` take longer.
 * @throws if the repeats fail too. Trying to end the session would then only wait for the same outage a second time.
 */
async function cancelAll(
  { clock, service }: ClientContext,
  calls: readonly CallOf<'cancel'>[],
): Promise<number> {
  const failed = new Map<CallOf<'cancel'>, unknown>();
  const cancel = async (call: CallOf<'cancel'>) => {
    failed.delete(call);
    try {
      await service.ask(call);
    } catch (error) {
      if (call.unused && isOutage(error)) failed.set(call, error);
    }
  };
  let dueMs = 0;
  for (let from = 0; from < calls.length; from += BATCH_SIZE) {
    dueMs = clock.monotonicMs() + CLOSE_TIMEOUT_MS;
    await withTimeout(clock, CLOSE_TIMEOUT_MS, Promise.all(calls.slice(from, from + BATCH_SIZE).map(cancel)));
  }
  if (failed.size === 0) return 0;
  await retryWithin(clock, CLOSE_TIMEOUT_MS, async () => {
    await Promise.all([...failed.keys()].map(cancel));
    if (failed.size > 0) throw [...failed.values()][0];
  });
  return Math.min(Math.max(0, Math.ceil(clock.monotonicMs() - dueMs)), CLOSE_TIMEOUT_MS);
}

async function retryWithin(clock: Clock, timeoutMs: number, attempt: () => Promise<unknown>): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const retries = retry(clock, attempt, whileUnknown(clock), { answered: resolve, failed: reject });
  await withTimeout(clock, timeoutMs, promise).finally(() => retries.cancel());
}

async function withTimeout(clock: Clock, timeoutMs: number, step: Promise<unknown>): Promise<void> {
  if ((await within(clock, timeoutMs, step)) !== undefined) return;
  throw new EngineUnavailableError(`The store did not respond within ${timeoutMs} ms.`, 'indefinite');
}
