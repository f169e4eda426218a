import { LOCK_PREFIX } from '../../../core/names.ts';
import { rewriteRecord } from '../../../core/old-formats/rewriting.ts';
import { EngineUnavailableError } from '../../../errors/index.ts';
import { endOf } from '../../key-ranges.ts';
import type { EtcdConnection } from '../connection.ts';
import { readAtOneRevision } from '../entries.ts';
import { codeOf, detailsOf, STATUS } from '../failures.ts';
import { Floor } from '../floor.ts';
import type { Layout } from '../layout.ts';
import { leaseOf, NO_LEASE } from '../leases.ts';
import type { Compare, Op, PutOp } from '../messages.ts';
import { chunk, existing, rangeOf, transact } from '../transactions.ts';

/*
 * The first layout keeps leading and trailing slashes in a prefix, and later ones strip them, so its data can be under a
 * different prefix. One transaction copies the data, and marks the old prefix as moved.
 */

/** The format number of an old prefix whose data has been moved. */
const MOVED = '2';
/** etcd allows 128 operations, and adds up the longest list of each level of a transaction. */
const MAX_RANGES = 90;
const PUTS_PER_TXN = 30;
const ATTEMPTS = 20;

/**
 * Moves locks, sessions and the token floor from `old` to `current`, once. If this fails, the old data is unchanged.
 *
 * @throws EngineUnavailableError, StoreCorruptError
 */
export async function leaveSlashedPrefix(
  connection: EtcdConnection,
  old: Layout,
  current: Layout,
): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    if (!(await hasData(connection, old)) || (await move(connection, old, current))) return;
  }
  throw cannotMove(old, current, 'they keep changing. Stop the processes of Pawl 0.1.0');
}

/** Whether the old prefix has data that still has to be moved. */
async function hasData(connection: EtcdConnection, { format: key }: Layout): Promise<boolean> {
  try {
    return rangeOf(await transact(connection, [], [{ range: { key } }]), 0).kvs[0]?.value === '1';
  } catch (error) {
    // This user can't access the old prefix, so it can't have stored anything there.
    if (codeOf(error) === STATUS.PERMISSION_DENIED) return false;
    throw error;
  }
}

/** @returns false if the data has changed meanwhile. */
async function move(connection: EtcdConnection, old: Layout, current: Layout): Promise<boolean> {
  const folders = [old.entry(''), old.alive(''), old.opened('')].map((key) => ({ key, end: endOf(key) }));
  const singles = [old.format, old.floor, current.floor].map((key) => ({ key }));
  const { revision, ranges } = await readAtOneRevision(connection, [...folders, ...singles]);
  const [entries = [], alive = [], opened = [], [format] = [], [oldFloor] = [], [currentFloor] = []] = ranges;
  if (format?.value !== '1') return true;
  const [from, to] = [new Floor(oldFloor), new Floor(currentFloor)];

  const copies = entries.map(({ key, value, modRevision }) => ({
    key: current.entry(old.keyOf(key)),
    value: rewriteRecord(old.keyOf(key), value, from.versionAt(modRevision)),
  }));
  const isLock = (key: string) => key.startsWith(current.entry(LOCK_PREFIX));
  const locks = copies.map(({ key }) => key).filter(isLock);
  const [contested] = await existing(connection, locks);
  if (contested !== undefined && alive.length > 0) {
    // Another process may have moved the data since it was read.
    if (!(await hasData(connection, old))) return true;
    throw cannotMove(
      old,
      current,
      `"${current.keyOf(contested)}" is in use in both places. Stop the processes of Pawl 0.1.0, and wait for their TTL`,
    );
  }
  // Records of ended sessions must not replace those of a lock in use.
  const puts: PutOp[] =
    contested === undefined ? copies : copies.filter(({ key }) => key.startsWith(current.entry('broken/')));
  for (const { key, value } of opened) puts.push({ key: current.opened(old.sessionOf(key)), value });
  for (const id of alive.map(({ key }) => old.sessionOf(key)))
    puts.push({ key: current.alive(id), value: '', lease: leaseOf(id) });
  if (from.offset > to.offset)
    puts.push({ key: current.floor, value: to.raised(from.versionAt(revision), revision) });
  puts.push({ key: old.format, value: MOVED });

  const written = contested === undefined ? chunk(locks, Math.ceil(locks.length / MAX_RANGES)) : [];
  const spans = written.map((keys) => ({ key: keys[0] ?? '', end: `${keys.at(-1)}\0` }));
  const unchanged = [...folders, ...singles, ...spans].map(
    (range): Compare => ({ ...range, notAfter: revision }),
  );
  const nested = chunk(puts, PUTS_PER_TXN).map(
    (part): Op => ({ txn: { compare: [], success: part.map((put) => ({ put })), failure: [] } }),
  );
  try {
    return (await transact(connection, unchanged, nested)).succeeded;
  } catch (error) {
    if (codeOf(error) === NO_LEASE) return false;
    if (!/too many operations|too large|larger than max/.test(detailsOf(error))) throw error;
    throw cannotMove(
      old,
      current,
      `${puts.length} keys are too many for one transaction. Release the locks with Pawl 0.1.0, or raise etcd's --max-txn-ops and --max-request-bytes`,
    );
  }
}

function cannotMove(old: Layout, current: Layout, why: string): EngineUnavailableError {
  const what = `The locks that Pawl 0.1.0 stored under "${old.entry('')}" in etcd`;
  return new EngineUnavailableError(`${what} cannot be moved to "${current.entry('')}": ${why}.`, 'definite');
}
