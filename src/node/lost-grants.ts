import { LOST_PREFIX, lostKey, lostPrefix, nameOfKey, REFUSED_PREFIX, refusedKey } from '../core/names.ts';
import { decodeLost, type LockRecord, type LostGrant, parse } from '../core/records.ts';
import type { Engine, Entry } from '../engines/engine.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { listAll } from './reading.ts';

/** How many records of lost locks the store keeps. Older records are deleted. */
export const MAX_LOST_GRANTS = 1000;
/** The minimum interval between two deletions of old lost grants, in ms. */
const TRIM_EVERY_MS = 10_000;
/** The maximum number of records that one write deletes. */
const DELETE_BATCH_SIZE = 100;

/** A grant that its holder lost, with the name of the lock. */
export interface Loss extends LostGrant {
  readonly name: string;
  /** When a stale write under this grant was rejected, in ms since 1970. `null` if none is known. */
  readonly refusedAtMs: number | null;
}

/** Reads the records of all grants that their holders lost, in the order of the locks' names. */
export async function readLosses(engine: Engine): Promise<Loss[]> {
  const lost = await listAll(engine, LOST_PREFIX);
  return onePerGrant(lossesOf(lost, lost.length === 0 ? [] : await listAll(engine, REFUSED_PREFIX)));
}

/** Reads all records of one lock's lost grants, without their rejected writes. */
export async function readLossesOf(engine: Engine, name: string): Promise<Loss[]> {
  return lossesOf(await listAll(engine, lostPrefix(name)), []);
}

/** Whether the store has a record that this grant was force-released. */
export async function wasBroken(
  engine: Engine,
  { name, token, slot }: Pick<Loss, 'name' | 'token' | 'slot'>,
): Promise<boolean> {
  const { entries } = await engine.read({ keys: [lostKey(name, token, slot, 'broken')], ranges: [] });
  return entries.size > 0;
}

/** Ending a lock-delay records a forced release of a grant that has already expired. That is still only one loss. */
export function onePerGrant(losses: readonly Loss[]): Loss[] {
  const expired = new Set(losses.filter(({ by }) => by === null).map(grantOf));
  return losses.filter((loss) => loss.by === null || !expired.has(grantOf(loss)));
}

function grantOf({ name, token, slot }: Loss): string {
  return `${token} ${slot} ${name}`;
}

/** Joins the records of lost grants with those of their rejected writes. */
export function lossesOf(lost: readonly Entry[], rejections: readonly Entry[]): Loss[] {
  const times = new Map(rejections.map((entry) => [entry.key, rejectionTime(entry)]));
  return lost.map(({ key, value }) => {
    const name = nameOfKey(key.slice(0, key.lastIndexOf('/')));
    const grant = decodeLost(key, value);
    return { name, ...grant, refusedAtMs: times.get(refusedKey(name, grant.token, grant.slot)) ?? null };
  });
}

/**
 * Adds the holders whose sessions have ended, but that are still in their lock's record. If nobody waits for the lock, it can
 * take several seconds until a node removes them and records their loss.
 */
export function withUnrecorded(
  recorded: readonly Loss[],
  records: readonly (readonly [name: string, record: LockRecord])[],
  ended: ReadonlySet<string>,
  wallMs: number,
): Loss[] {
  const known = new Set(recorded.map(grantOf));
  const noticed = { atMs: Math.floor(wallMs), by: null, reason: null, refusedAtMs: null };
  const found = records.flatMap(([name, { holders }]) =>
    holders.flatMap(({ session, lost, token, slot, owner, sinceMs }) =>
      lost || token === undefined || !ended.has(session)
        ? []
        : { name, token, slot, owner, sinceMs, ...noticed },
    ),
  );
  return [...found.filter((loss) => !known.has(grantOf(loss))), ...recorded];
}

/** Reads the time from the record of a rejected write. */
export function rejectionTime({ key, value }: Entry): number {
  return parse<{ atMs: number }>(key, value, ({ atMs }) => typeof atMs === 'number').atMs;
}

/** Deletes old records of lost locks, so that {@link MAX_LOST_GRANTS} remain. Several nodes can do this at the same time. */
export class LossHistory {
  readonly #engine: Engine;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #trimming: Promise<void> = Promise.resolve();
  #hasGrown = false;
  #closed = false;

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Call this when a holder has lost its lock. The first deletion does not wait, because the process may be about to exit. */
  noteLoss(): void {
    this.#hasGrown = true;
    if (this.#closed || this.#timer !== undefined) return;
    void this.flush();
    const trimAgain = () => {
      this.#timer = undefined;
      if (this.#hasGrown) this.noteLoss();
    };
    this.#timer = this.#clock.setTimer(TRIM_EVERY_MS, trimAgain, { keepProcess: false });
  }

  /** Deletes old records now, if any were added. Never rejects: if this fails, the next loss of a lock starts it again. */
  flush(): Promise<void> {
    const trim = () => keepNewest(this.#engine, LOST_PREFIX, ({ key, value }) => decodeLost(key, value).atMs);
    if (this.#hasGrown) this.#trimming = this.#trimming.then(trim).catch(() => {});
    this.#hasGrown = false;
    return this.#trimming;
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    return this.flush();
  }
}

/** Deletes the oldest entries below `prefix`, so that {@link MAX_LOST_GRANTS} remain. */
export async function keepNewest(
  engine: Engine,
  prefix: string,
  timeOf: (entry: Entry) => number,
): Promise<void> {
  const dated = (await listAll(engine, prefix)).map((entry) => ({ key: entry.key, atMs: timeOf(entry) }));
  const old = dated.sort((a, b) => b.atMs - a.atMs).slice(MAX_LOST_GRANTS);
  await deleteAll(
    engine,
    old.map(({ key }) => key),
  );
}

export async function deleteAll(engine: Engine, keys: readonly string[]): Promise<void> {
  for (let from = 0; from < keys.length; from += DELETE_BATCH_SIZE) {
    const deletes = keys.slice(from, from + DELETE_BATCH_SIZE);
    await engine.commit([{ conditions: [], alive: [], puts: [], deletes, messages: [] }]);
  }
}
