import { MAX_OTHER_SESSIONS } from '../../core/draft.ts';
import { EngineUnavailableError } from '../../errors/index.ts';
import { type CommitResult, type ConditionalWrite, changesNothing, whyRejected } from '../engine.ts';
import { allOrError } from '../failures.ts';
import type { EtcdConnection } from './connection.ts';
import { readAtOneRevision } from './entries.ts';
import { codeOf } from './failures.ts';
import type { Floor, Floors } from './floor.ts';
import type { Layout } from './layout.ts';
import { NO_LEASE, type ShortLeases } from './leases.ts';
import type { Op, Txn } from './messages.ts';
import { chunk, txnMethod, txnOf } from './transactions.ts';

/**
 * The maximum number of operations in one etcd transaction. By default, etcd allows 128 (`--max-txn-ops`). For nested
 * transactions, etcd adds up the longest list of each level.
 */
const MAX_OPERATIONS = 120;
/**
 * The maximum number of keys whose versions one write may check. Such a write depends on at most `MAX_CONDITIONS +
 * MAX_OTHER_SESSIONS` sessions, and etcd must check each of them too. So the write always fits into one transaction.
 */
export const MAX_CONDITIONS = (MAX_OPERATIONS - MAX_OTHER_SESSIONS) / 2;
/**
 * The maximum number of characters in one request. By default, etcd allows 1.5 MB (`--max-request-bytes`). Most characters need
 * one byte.
 */
const MAX_REQUEST_CHARS = 700_000;

/**
 * Commits a batch of conditional writes.
 *
 * 1. Split the batch into stages that run in order. etcd checks all of a transaction's conditions before it changes anything,
 *    so a write that depends on an earlier one needs a later transaction.
 * 2. Split each stage into parts that fit etcd's limits, and send them concurrently.
 * 3. Send each part as one transaction, which is one entry in etcd's log. It checks that the floor (see `floor.ts`) is
 *    unchanged, and contains a nested transaction for each write.
 * 4. Compute the version from the transaction's revision. If a write failed, read its keys to find out why.
 */
export async function commitBatch(
  connection: EtcdConnection,
  layout: Layout,
  floors: Floors,
  leases: ShortLeases,
  batch: readonly ConditionalWrite[],
): Promise<CommitResult[]> {
  if (batch.every(changesNothing)) return checkBatch(connection, layout, floors, batch);
  let results: CommitResult[] = [];
  for (const stage of stagesOf(batch)) {
    const parts = splitToFit(stage).map((part) => commitPart(connection, layout, floors, leases, part));
    results = allOrError(await Promise.allSettled(parts), results);
  }
  return results;
}

/**
 * Splits a batch into stages. If a write uses a key that an earlier write has changed, a new stage begins. So the write sees the
 * change.
 */
function stagesOf(batch: readonly ConditionalWrite[]): ConditionalWrite[][] {
  const stages: ConditionalWrite[][] = [[]];
  let written = new Set<string>();
  for (const write of batch) {
    const writes = [...write.puts.map(({ key }) => key), ...write.deletes];
    const touches = [...writes, ...write.conditions.map(({ key }) => key)];
    if (touches.some((key) => written.has(key))) {
      stages.push([]);
      written = new Set();
    }
    for (const key of writes) written.add(key);
    stages.at(-1)?.push(write);
  }
  return stages;
}

/** Splits a stage into parts. Each part fits into one etcd transaction. */
function splitToFit(stage: readonly ConditionalWrite[]): ConditionalWrite[][] {
  const parts: ConditionalWrite[][] = [];
  let longest = 0;
  let chars = 0;
  for (const write of stage) {
    const size = write.puts.reduce((sum, { key, value }) => sum + key.length + value.length, 500);
    const length = Math.min(operationCount(write), MAX_OPERATIONS);
    const last = parts.at(-1);
    const fits =
      last !== undefined &&
      last.length + 1 + Math.max(longest, length) <= MAX_OPERATIONS &&
      chars + size <= MAX_REQUEST_CHARS;
    if (fits) {
      last.push(write);
      longest = Math.max(longest, length);
      chars += size;
    } else {
      parts.push([write]);
      longest = length;
      chars = size;
    }
  }
  return parts;
}

function operationCount({ conditions, alive, puts, deletes, messages }: ConditionalWrite): number {
  return Math.max(conditions.length + alive.length, puts.length + deletes.length + messages.length);
}

async function commitPart(
  connection: EtcdConnection,
  layout: Layout,
  floors: Floors,
  leases: ShortLeases,
  part: readonly ConditionalWrite[],
): Promise<CommitResult[]> {
  for (let isRetry = false; ;) {
    const floor = await floors.forWrite();
    const messageKeys = new MessageKeys(
      layout,
      part.some(({ messages }) => messages.length > 0) ? await leases.current() : 0,
    );
    const txn: Txn = {
      compare: [{ key: layout.floor, modRevision: floor.writtenAt }],
      success: part.map((write) => ({ txn: toTxn(layout, floor, messageKeys, write) })),
      failure: part.some(({ puts }) => puts.length > 0) ? [quotaCheck(layout)] : [],
    };
    const response = await connection.call(txnMethod, txn, false).catch((error: unknown) => {
      // The lease for the messages has expired, so etcd has changed nothing. Try again with a new lease.
      if (isRetry || messageKeys.lease === 0 || codeOf(error) !== NO_LEASE) throw error;
      return undefined;
    });
    if (response === undefined) {
      isRetry = true;
      leases.replace();
      continue;
    }
    if (response.succeeded) {
      const version = floor.versionAt(response.revision);
      const happened = (i: number) => txnOf(response, i).succeeded;
      return Promise.all(
        part.map((write, i): CommitResult | Promise<CommitResult> =>
          happened(i) ? { kind: 'committed', version } : findRejection(connection, layout, floors, write),
        ),
      );
    }
    // Somebody has raised the version in the meantime (see `floor.ts`), so etcd has changed no entry. Read the new offset and try
    // again.
    await floors.reload();
  }
}

/**
 * A dummy put that makes etcd check its quota. Before 3.5.33 and 3.6.14, etcd ignores nested puts for that. It counts both
 * branches of a transaction, so this put can go in the branch that almost never runs.
 */
function quotaCheck(layout: Layout): Op {
  return { put: { key: layout.quota, value: '' } };
}

/** Creates the keys for the messages of one transaction. All keys must be different, because etcd refuses to write a key twice. */
class MessageKeys {
  readonly lease: number;
  readonly #layout: Layout;
  readonly #counts = new Map<string, number>();

  constructor(layout: Layout, lease: number) {
    this.#layout = layout;
    this.lease = lease;
  }

  next(inbox: string): string {
    const count = this.#counts.get(inbox) ?? 0;
    this.#counts.set(inbox, count + 1);
    return this.#layout.message(inbox, count);
  }
}

function toTxn(layout: Layout, floor: Floor, messageKeys: MessageKeys, write: ConditionalWrite): Txn {
  const { conditions, alive, puts, deletes, messages } = write;
  if (conditions.length + alive.length > MAX_OPERATIONS) {
    const detail = `${conditions.length + alive.length} conditions in one write, but the limit is ${MAX_OPERATIONS}`;
    throw new EngineUnavailableError(
      `This call is too large for etcd: it needs ${detail}. Acquire fewer locks in one call.`,
      'definite',
    );
  }
  const success: Op[] = [
    ...puts.map(({ key, value }) => ({ put: { key: layout.entry(key), value } })),
    ...deletes.map((key) => ({ remove: layout.entry(key) })),
    ...messages.map(({ inbox, text }) => ({
      put: { key: messageKeys.next(inbox), value: `${floor.offset} ${text}`, lease: messageKeys.lease },
    })),
  ];
  return {
    compare: [
      ...alive.map((session) => ({ key: layout.alive(session), exists: true as const })),
      ...conditions.map(({ key, version }) => ({
        key: layout.entry(key),
        modRevision: version === null ? 0 : floor.revisionOf(version),
      })),
    ],
    success: nestIfTooMany(success, conditions.length + alive.length),
    // Do not read here why a condition is false. This would slow down every write, and few writes fail.
    failure: [],
  };
}

/** If a transaction has too many operations, moves them into nested transactions without conditions. */
function nestIfTooMany(ops: readonly Op[], conditions: number): readonly Op[] {
  if (ops.length <= MAX_OPERATIONS / 2) return ops;
  const size = Math.max(1, Math.min(MAX_OPERATIONS / 4, MAX_OPERATIONS - conditions));
  return chunk(ops, size).map((success) => ({ txn: { compare: [], success, failure: [] } }));
}

/**
 * Finds out why a write failed. If etcd does not respond, or if the reason no longer exists, the result is a conflict of all
 * keys. The caller then reads all of them again.
 */
async function findRejection(
  connection: EtcdConnection,
  layout: Layout,
  floors: Floors,
  write: ConditionalWrite,
): Promise<CommitResult> {
  const [result] = await checkBatch(connection, layout, floors, [write]).catch(() => []);
  if (result !== undefined && result.kind !== 'committed') return result;
  return { kind: 'conflict', keys: write.conditions.map(({ key }) => key) };
}

/** Checks the conditions of writes with one read. Changes nothing. */
async function checkBatch(
  connection: EtcdConnection,
  layout: Layout,
  floors: Floors,
  batch: readonly ConditionalWrite[],
): Promise<CommitResult[]> {
  const keys = batch.flatMap(({ alive, conditions }) => [
    ...alive.map((session) => layout.alive(session)),
    ...conditions.map(({ key }) => layout.entry(key)),
  ]);
  const reads = [{ key: layout.floor }, ...keys.map((key) => ({ key, keysOnly: true }))];
  const { revision, ranges } = await readAtOneRevision(connection, reads);
  const floor = floors.adopt(ranges[0]?.[0]);
  const found = ranges.slice(1).map(([kv]) => (kv === undefined ? null : floor.versionAt(kv.modRevision)));
  const versions = new Map(keys.map((key, i) => [key, found[i]]));
  const isAlive = (session: string) => versions.get(layout.alive(session)) != null;
  const versionOf = (key: string) => versions.get(layout.entry(key)) ?? null;
  const version = floor.versionAt(revision);
  return batch.map((write) => whyRejected(write, isAlive, versionOf) ?? { kind: 'committed', version });
}
