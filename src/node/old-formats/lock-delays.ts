import type { LoadedLock } from '../../core/draft.ts';
import type { Holder } from '../../core/records.ts';
import type { Engine } from '../../engines/engine.ts';
import { newSessionId } from '../session-ids.ts';

/**
 * Starts the lock-delays of expired holders in the first layout. They have no lock-delay session, because in that layout
 * it only begins after the holder has expired. This function opens it, and puts the session into `locks`.
 *
 * @param ended the sessions that are known to have ended
 */
export async function startLockDelays(
  engine: Engine,
  locks: Map<string, LoadedLock>,
  ended: ReadonlySet<string>,
): Promise<void> {
  const isDue = (holder: Holder) => holder.lockDelayMs !== undefined && ended.has(holder.session);
  const start = async ({ lockDelayMs = 0, ...holder }: Holder): Promise<Holder> => {
    const ttlMs = Math.max(lockDelayMs, engine.guarantees.minTtlMs);
    const delaySession = newSessionId(ttlMs);
    await engine.openSession(delaySession, ttlMs);
    return { ...holder, delaySession };
  };
  for (const [name, lock] of locks) {
    if (!lock.record?.holders.some(isDue)) continue;
    const holders = await Promise.all(lock.record.holders.map((each) => (isDue(each) ? start(each) : each)));
    locks.set(name, { ...lock, record: { ...lock.record, holders } });
  }
}
