import { has } from '../adapters/adapter.ts';
import { type Clock, sleep, within } from '../runtime/clock.ts';
import type { ListedRun, OnceStore, SettleableOnceStore } from './store.ts';
import { traitsOf } from './traits.ts';

const FIRST_POLL_MS = 25;
const MAX_POLL_MS = 500;

/** The reads that are on their way, for each store and key. */
const pollsOf = new WeakMap<OnceStore, Map<string, Promise<readonly ListedRun[]>>>();

/** Waits for a run of another call. It polls with reads, because `begin` writes and waits for the disk. @returns whether to call `begin` again */
export async function waitForRun(
  clock: Clock,
  store: OnceStore,
  key: string,
  endMs: number,
): Promise<boolean> {
  const leftMs = () => Math.max(0, endMs - clock.monotonicMs());
  for (let delayMs = FIRST_POLL_MS; leftMs() > 0; delayMs = Math.min(2 * delayMs, MAX_POLL_MS)) {
    const canList = has<SettleableOnceStore>(store, 'list');
    await sleep(clock, Math.min(canList ? delayMs : MAX_POLL_MS, leftMs()));
    if (!canList) return true;
    // A failed read is no reason to stop waiting, but a hung one must not outlast `waitMs` by much.
    const runs = await within(clock, leftMs() + MAX_POLL_MS, poll(store, key)).catch(() => undefined);
    if (runs !== undefined && runs.value[0]?.state !== 'running') return true;
    if (traitsOf(store)?.calls?.isClosing) return false;
  }
  return false;
}

/**
 * Lets the callers of one key share a read, or a crowd of them would keep all other starts waiting. On the application's client, each
 * reads by itself, because its async context may choose the connection.
 */
function poll(store: SettleableOnceStore, key: string): Promise<readonly ListedRun[]> {
  if (traitsOf(store)?.calls === undefined) return store.list({ key });
  const polls = pollsOf.get(store) ?? new Map();
  pollsOf.set(store, polls);
  if (!polls.has(key))
    polls.set(
      key,
      store.list({ key }).finally(() => polls.delete(key)),
    );
  return polls.get(key);
}
