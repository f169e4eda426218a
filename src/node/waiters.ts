import { lockKey, waitPrefix } from '../core/names.ts';
import { decodeLock, decodeWaiter, type Waiter } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import type { CallOf, ResponseOf } from '../protocol/calls.ts';
import { PAGE_SIZE } from './reading.ts';
import { searchIn } from './search.ts';

export type WaiterState = Pick<Waiter, 'mode' | 'owner' | 'sinceMs' | 'permits'>;

/** Describes a waiter without its session id, which would let anybody end the session. */
export function waiterState({ mode, owner, sinceMs, permits }: Waiter): WaiterState {
  return permits === undefined ? { mode, owner, sinceMs } : { mode, owner, sinceMs, permits };
}

/** Reads one page of a lock's queue, or of the waiters in it that match a search. */
export async function readWaiters(
  engine: Engine,
  { name, search, from, limit }: CallOf<'waiters'>,
): Promise<ResponseOf<'waiters'>> {
  const matches = searchIn(search);
  const waiters: (WaiterState & { ahead: number })[] = [];
  let [ahead, found] = [0, 0];
  for (let after: string | undefined; ;) {
    const page = await engine.list(waitPrefix(name), PAGE_SIZE, after);
    for (const { key, value } of page) {
      const waiter = decodeWaiter(key, value);
      if (matches([], [waiter.owner])) {
        if (found >= from && waiters.length < limit) waiters.push({ ...waiterState(waiter), ahead });
        found += 1;
      }
      ahead += 1;
    }
    if (page.length < PAGE_SIZE) return { found, waiters };
    if (search === '' && waiters.length === limit) return { found: await queueLength(engine, name), waiters };
    after = page.at(-1)?.key;
  }
}

async function queueLength(engine: Engine, name: string): Promise<number> {
  const key = lockKey(name);
  const entry = (await engine.read({ keys: [key], ranges: [] })).entries.get(key);
  return entry === undefined ? 0 : decodeLock(key, entry.value, entry.version).waiting;
}
