import { type Clock, turn } from '../clock.ts';
import { IDLE } from '../core/draft.ts';
import { withoutExpired } from '../core/holders.ts';
import { LOCK_PREFIX, lockKey, lostPrefix, nameOfKey, waitPrefix } from '../core/names.ts';
import {
  decodeLock,
  decodeLost,
  decodeWaiter,
  type Holder,
  type LockRecord,
  type LostGrant,
  type Mode,
  type Owner,
} from '../core/records.ts';
import type { Engine, Entry } from '../engines/engine.ts';
import type { HolderState } from '../protocol/service.ts';
import { endedOf, holderState, WAITERS_SHOWN } from './inspection.ts';
import { type Loss, readLosses } from './lost-grants.ts';
import { inHalves, PAGE } from './reading.ts';

/** The maximum number of locks that {@link surveyStore} reads. */
export const MOST_SURVEYED = 20_000;
/** The maximum number of sessions in one question to the store. */
const SESSIONS = 1000;
/** For this many locks, {@link surveyStore} reads since when the first waiter waits. It selects the longest queues. */
const QUEUES = 200;
/** How many records of lost holders {@link lookClosely} reads. */
const LOST_READ = 20;

/** A holder of a lock, and the time that is left of its lease. */
export interface HeldLease extends HolderState {
  /** How long the lease lasts if nobody renews it, in ms. `null` if the store cannot tell. */
  readonly leftMs: number | null;
}

/** A lock that somebody holds or waits for. */
export interface SurveyedLock {
  readonly name: string;
  readonly permits: number | null;
  readonly holders: readonly HeldLease[];
  readonly waiting: number;
  /** When the first waiter joined the queue, in ms since 1970. `null` if nobody waits or if this was not read. */
  readonly waitingSinceMs: number | null;
}

/** All locks that are in use in a store. All nodes get the same result. */
export interface Survey {
  /** When the locks were read, in ms of the node's monotonic clock. */
  readonly atMs: number;
  readonly locks: readonly SurveyedLock[];
  /** False if the store has more than {@link MOST_SURVEYED} locks. Then `locks` has only the first ones, sorted by name. */
  readonly complete: boolean;
  readonly losses: readonly Loss[];
}

/** The details of one lock, with its first waiters and the holders that lost it last. */
export interface CloseLook {
  readonly lock: SurveyedLock;
  readonly waiters: readonly { readonly mode: Mode; readonly owner: Owner; readonly sinceMs: number }[];
  readonly lost: readonly LostGrant[];
}

/** Reads all locks in use. Pauses between two reads, so that the process can also answer other requests. */
export async function surveyStore(engine: Engine, clock: Clock): Promise<Survey> {
  const records: [string, LockRecord][] = [];
  let complete = false;
  for (let after: string | undefined; !complete && records.length < MOST_SURVEYED; ) {
    const page = await engine.list(LOCK_PREFIX, PAGE, after);
    for (const { key, value, version } of page) {
      const record = decodeLock(key, value, version);
      // A scheduled job keeps its record while nobody uses its lock. Leave such locks out.
      if (record.holders.length + record.waiting > 0) records.push([nameOfKey(key), record]);
    }
    complete = page.length < PAGE;
    after = page.at(-1)?.key;
    await turn();
  }
  const atMs = clock.monotonicMs();
  const leases = await leasesOf(engine, records);
  const queues = records
    .filter(([, { waiting }]) => waiting > 0)
    .toSorted(([, a], [, b]) => b.waiting - a.waiting);
  const names = queues.slice(0, QUEUES).map(([name]) => name);
  const first = new Map(await inHalves(names, (some) => firstInLine(engine, some)));
  const locks = records.map(([name, record]) => toSurveyed(name, record, leases, first.get(name) ?? null));
  return { atMs, locks, complete, losses: await readLosses(engine) };
}

/** Reads the details of one lock. The lock need not be in use. */
export async function lookClosely(engine: Engine, name: string): Promise<CloseLook> {
  const key = lockKey(name);
  const { entries, ranges } = await engine.read({
    keys: [key],
    ranges: [
      { prefix: waitPrefix(name), limit: WAITERS_SHOWN },
      { prefix: lostPrefix(name), limit: LOST_READ },
    ],
  });
  const entry = entries.get(key);
  const record = entry === undefined ? IDLE : decodeLock(key, entry.value, entry.version);
  const waiters = (ranges[0] ?? []).map((each) => decodeWaiter(each.key, each.value));
  const lost = (ranges[1] ?? []).map((each) => decodeLost(each.key, each.value));
  const leases = await leasesOf(engine, [[name, record]]);
  return {
    lock: toSurveyed(name, record, leases, waiters[0]?.sinceMs ?? null),
    waiters: waiters.map(({ mode, owner, sinceMs }) => ({ mode, owner, sinceMs })),
    lost,
  };
}

interface Leases {
  readonly ended: ReadonlySet<string>;
  readonly leftMs: ReadonlyMap<string, number>;
}

async function leasesOf(
  engine: Engine,
  records: readonly (readonly [string, LockRecord])[],
): Promise<Leases> {
  const holders = records.flatMap(([, record]) => record.holders);
  // This store cannot tell when sessions will end. Checking sessions is slow there, so check only a few.
  if (engine.timesLeft === undefined)
    return { ended: await endedOf(engine, holders.slice(0, SESSIONS)), leftMs: new Map() };
  const sessions = [
    ...new Set(holders.flatMap(({ session, delaySession }) => [session, delaySession ?? []].flat())),
  ];
  const leftMs = new Map<string, number>();
  for (let from = 0; from < sessions.length; from += SESSIONS) {
    for (const [id, ms] of await engine.timesLeft(sessions.slice(from, from + SESSIONS))) leftMs.set(id, ms);
    await turn();
  }
  return { ended: new Set(sessions.filter((id) => !leftMs.has(id))), leftMs };
}

async function firstInLine(engine: Engine, names: readonly string[]): Promise<[string, number][]> {
  if (names.length === 0) return [];
  const ranges = names.map((name) => ({ prefix: waitPrefix(name), limit: 1 }));
  const found = await engine.read({ keys: [], ranges });
  return names.flatMap((name, i) => {
    const [first]: readonly Entry[] = found.ranges[i] ?? [];
    return first === undefined
      ? []
      : [[name, decodeWaiter(first.key, first.value).sinceMs] as [string, number]];
  });
}

function toSurveyed(
  name: string,
  { permits, holders, waiting }: LockRecord,
  { ended, leftMs }: Leases,
  waitingSinceMs: number | null,
): SurveyedLock {
  const toLease = (holder: Holder): HeldLease => ({
    ...holderState(holder, 0n),
    leftMs: leftMs.get(holder.session) ?? null,
  });
  return {
    name,
    permits,
    holders: withoutExpired(name, holders, ended).map(toLease),
    waiting,
    waitingSinceMs,
  };
}
