import type { FinishCommand, RequestId } from '../core/commands.ts';
import { lockKey, requestKey, waitPrefix } from '../core/names.ts';
import { decodeLock, decodeRequest, decodeWaiter, type Holder } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import { isPawlError } from '../errors/index.ts';
import type { AnswerOf, CallOf } from '../protocol/calls.ts';
import type { Committer } from './committer.ts';
import { holdersOf } from './inspection.ts';

/** How many waiters are read to find out how many holders must make room. The others get their turn later. */
const WAITERS_READ = 16;
const MOST_ATTEMPTS = 3;

/** Finds the holders that a call means, and asks each of them to finish. */
export async function requestFinish(
  engine: Engine,
  committer: Committer,
  { name, token, slot, waiter }: CallOf<'requestFinish'>,
): Promise<AnswerOf<'requestFinish'>> {
  const holders = await (waiter === undefined ? holdersOf(engine, name) : inTheWayOf(engine, name, waiter));
  const asks = holders.map(async (holder) => {
    const { session, request, token: own, lost, finishRequested } = holder;
    if (lost || own === undefined || own !== (token ?? own) || holder.slot !== (slot ?? holder.slot))
      return [];
    // A waiter calls again and again.
    const isAsked =
      (waiter !== undefined && finishRequested === true) ||
      (await ask(committer, { kind: 'finish', session, request, name, token: own }));
    return isAsked ? [{ token: own, slot: holder.slot }] : [];
  });
  return { asked: (await Promise.all(asks)).flat() };
}

/** Only here is a retry safe. A client that repeats its call may reach the next holder. */
async function ask(committer: Committer, command: FinishCommand): Promise<boolean> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return (await committer.submit(command)).kind === 'asked';
    } catch (error) {
      if (attempts === MOST_ATTEMPTS || !isPawlError(error) || !error.retryable) throw error;
    }
  }
}

/**
 * The holders that must leave before this request can have the lock, the oldest first. One read shows that the request still
 * waits, so it never names the request itself, or a holder that came after it.
 */
async function inTheWayOf(engine: Engine, name: string, id: RequestId): Promise<readonly Holder[]> {
  const keys = [lockKey(name), requestKey(id.session, id.request)];
  const read = await engine.read({ keys, ranges: [{ prefix: waitPrefix(name), limit: WAITERS_READ }] });
  const [lock, request] = keys.map((key) => read.entries.get(key));
  if (lock === undefined || request === undefined) return [];
  const { state, locks } = decodeRequest(request.key, request.value, request.version);
  const own = locks.find((each) => each.name === name);
  if (state !== 'waiting' || own === undefined) return [];
  const { permits, holders } = decodeLock(lock.key, lock.value, lock.version);
  const alive = holders.filter(({ lost }) => !lost);
  const ahead = (read.ranges[0] ?? [])
    .map(({ key, value }) => decodeWaiter(key, value))
    .filter(({ ticket }) => ticket < (own.ticket ?? 0));
  if (permits !== null) return alive.slice(0, Math.max(0, alive.length + ahead.length + 1 - permits));
  return [...alive, ...ahead, own].every(({ mode }) => mode === 'shared') ? [] : alive;
}
