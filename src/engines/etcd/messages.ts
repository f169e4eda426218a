import { WireReader, WireWriter } from './wire.ts';

/*
 * Encodes requests for etcd's API v3, and decodes the responses. The field numbers are from etcd's files rpc.proto and
 * kv.proto. Fields that Pawl does not need are skipped.
 */

/** Reads one key, or all keys from `key` up to, but not including, `end`. */
export interface RangeOp {
  readonly key: string;
  readonly end?: string;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  /** Read the data as it was at this revision of the store. Default: the current revision. */
  readonly revision?: number;
}

export interface PutOp {
  readonly key: string;
  readonly value: string;
  readonly lease?: number;
}

export type Op =
  { readonly range: RangeOp } | { readonly put: PutOp } | { readonly remove: string } | { readonly txn: Txn };

/**
 * A condition of a transaction. Either the key was last written at the revision `modRevision`, or the key exists. With
 * `modRevision` 0, the key must not exist. With `notAfter`, no existing key of the range was written after that revision.
 */
export type Compare =
  | { readonly key: string; readonly modRevision: number }
  | { readonly key: string; readonly exists: true }
  | { readonly key: string; readonly end?: string; readonly notAfter: number };

export interface Txn {
  readonly compare: readonly Compare[];
  readonly success: readonly Op[];
  readonly failure: readonly Op[];
}

export interface KeyValue {
  key: string;
  value: string;
  modRevision: number;
  lease: number;
}

export interface RangeResponse {
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the range. It can be higher than the limit. */
  readonly count: number;
}

export interface TxnResponse {
  revision: number;
  succeeded: boolean;
  /** The responses to the operations, in the same order. `null` for puts and deletes. */
  readonly responses: (RangeResponse | TxnResponse | null)[];
}

export function encodeTxn(txn: Txn): Buffer {
  const writer = new WireWriter();
  writeTxn(writer, txn);
  return writer.finish();
}

function writeTxn(writer: WireWriter, { compare, success, failure }: Txn): void {
  for (const each of compare) writer.message(1, () => writeCompare(writer, each));
  for (const op of success) writer.message(2, () => writeOp(writer, op));
  for (const op of failure) writer.message(3, () => writeOp(writer, op));
}

const GREATER = 1;
const LESS = 2;
const TARGET_VERSION = 0;
const TARGET_MOD = 2;

function writeCompare(writer: WireWriter, compare: Compare): void {
  if ('exists' in compare) {
    writer.integer(1, GREATER);
    writer.integer(2, TARGET_VERSION);
    writer.text(3, compare.key);
    writer.explicitInteger(4, 0);
    return;
  }
  writer.integer(2, TARGET_MOD);
  writer.text(3, compare.key);
  if ('modRevision' in compare) {
    writer.explicitInteger(6, compare.modRevision);
    return;
  }
  writer.integer(1, LESS);
  writer.explicitInteger(6, compare.notAfter + 1);
  writer.text(64, compare.end ?? '');
}

function writeOp(writer: WireWriter, op: Op): void {
  if ('range' in op) writer.message(1, () => writeRange(writer, op.range));
  else if ('put' in op) {
    const { key, value, lease = 0 } = op.put;
    writer.message(2, () => {
      writer.text(1, key);
      writer.text(2, value);
      writer.integer(3, lease);
    });
  } else if ('remove' in op) writer.message(3, () => writer.text(1, op.remove));
  else writer.message(4, () => writeTxn(writer, op.txn));
}

function writeRange(writer: WireWriter, range: RangeOp): void {
  writer.text(1, range.key);
  writer.text(2, range.end ?? '');
  writer.integer(3, range.limit ?? 0);
  writer.integer(4, range.revision ?? 0);
  writer.integer(8, range.keysOnly ?? false);
  writer.integer(9, range.countOnly ?? false);
}

export function decodeTxn(buffer: Buffer): TxnResponse {
  return readTxn(new WireReader(buffer));
}

function readTxn(reader: WireReader): TxnResponse {
  const response: TxnResponse = { revision: 0, succeeded: false, responses: [] };
  while (reader.next()) {
    if (reader.field === 1) response.revision = readRevision(reader.message());
    else if (reader.field === 2) response.succeeded = reader.boolean();
    else if (reader.field === 3) response.responses.push(readResponse(reader.message()));
    else reader.skip();
  }
  return response;
}

function readResponse(reader: WireReader): RangeResponse | TxnResponse | null {
  let response: RangeResponse | TxnResponse | null = null;
  while (reader.next()) {
    if (reader.field === 1) response = readRange(reader.message());
    else if (reader.field === 4) response = readTxn(reader.message());
    else reader.skip();
  }
  return response;
}

function readRange(reader: WireReader): RangeResponse {
  const range = { kvs: [] as KeyValue[], count: 0 };
  while (reader.next()) {
    if (reader.field === 2) range.kvs.push(readKeyValue(reader.message()));
    else if (reader.field === 4) range.count = reader.integer();
    else reader.skip();
  }
  return range;
}

function readKvs(reader: WireReader, field: number): KeyValue[] {
  const kvs: KeyValue[] = [];
  while (reader.next()) {
    if (reader.field === field) kvs.push(readKeyValue(reader.message()));
    else reader.skip();
  }
  return kvs;
}

function readKeyValue(reader: WireReader): KeyValue {
  const kv: KeyValue = { key: '', value: '', modRevision: 0, lease: 0 };
  while (reader.next()) {
    if (reader.field === 1) kv.key = reader.text();
    else if (reader.field === 3) kv.modRevision = reader.integer();
    else if (reader.field === 5) kv.value = reader.text();
    else if (reader.field === 6) kv.lease = reader.integer();
    else reader.skip();
  }
  return kv;
}

function readRevision(reader: WireReader): number {
  let revision = 0;
  while (reader.next()) {
    if (reader.field === 3) revision = reader.integer();
    else reader.skip();
  }
  return revision;
}

export function encodeLeaseGrant({ id, ttlSeconds }: { id: number; ttlSeconds: number }): Buffer {
  const writer = new WireWriter();
  writer.integer(1, ttlSeconds);
  writer.integer(2, id);
  return writer.finish();
}

/** Reads the id and the TTL of a new lease. */
export function decodeLeaseGrant(buffer: Buffer): { id: number; ttlSeconds: number } {
  const reader = new WireReader(buffer);
  const response = { id: 0, ttlSeconds: 0 };
  while (reader.next()) {
    if (reader.field === 2) response.id = reader.integer();
    else if (reader.field === 3) response.ttlSeconds = reader.integer();
    else reader.skip();
  }
  return response;
}

/** A request with the id of a lease: to revoke or renew the lease, or to get its remaining time. */
export function encodeLeaseId(id: number): Buffer {
  const writer = new WireWriter();
  writer.integer(1, id);
  return writer.finish();
}

/** Reads the response to a renewal. If the lease has expired, the TTL is 0. */
export const decodeKeepAlive = decodeLeaseGrant;

/** Reads the remaining time of a lease. If the lease has expired, the TTL is -1. */
export const decodeTimeToLive = decodeLeaseGrant;

export type WatchRequest =
  | {
      readonly create: {
        readonly id: number;
        readonly key: string;
        readonly end: string;
        /** The first revision whose changes are reported. 0 means: only changes from now on. */
        readonly since: number;
        readonly only: 'puts' | 'deletes';
      };
    }
  | { readonly cancel: number }
  | { readonly progress: true };

export function encodeWatch(request: WatchRequest): Buffer {
  const writer = new WireWriter();
  if ('create' in request) {
    const { id, key, end, since, only } = request.create;
    writer.message(1, () => {
      writer.text(1, key);
      writer.text(2, end);
      writer.integer(3, since);
      // This field contains the events that etcd should not report: 0 means puts, 1 means deletes.
      writer.explicitInteger(5, only === 'puts' ? 1 : 0);
      writer.integer(7, id);
    });
  } else if ('cancel' in request) writer.message(2, () => writer.integer(1, request.cancel));
  else writer.message(3, () => {});
  return writer.finish();
}

export interface WatchResponse {
  revision: number;
  id: number;
  created: boolean;
  canceled: boolean;
  /** Why etcd cancelled the watch. Can be empty. */
  cancelReason: string;
  /**
   * Not 0 if etcd has already deleted the changes that the watch should report. Then it is the oldest revision that etcd still
   * has.
   */
  compactRevision: number;
  kvs: KeyValue[];
}

export function decodeWatch(buffer: Buffer): WatchResponse {
  const reader = new WireReader(buffer);
  const response: WatchResponse = {
    revision: 0,
    id: 0,
    created: false,
    canceled: false,
    cancelReason: '',
    compactRevision: 0,
    kvs: [],
  };
  while (reader.next()) {
    if (reader.field === 1) response.revision = readRevision(reader.message());
    else if (reader.field === 2) response.id = reader.integer();
    else if (reader.field === 3) response.created = reader.boolean();
    else if (reader.field === 4) response.canceled = reader.boolean();
    else if (reader.field === 5) response.compactRevision = reader.integer();
    else if (reader.field === 6) response.cancelReason = reader.text();
    else if (reader.field === 11) response.kvs.push(...readKvs(reader.message(), 2));
    else reader.skip();
  }
  return response;
}

export function encodeAuthenticate({ user, password }: { user: string; password: string }): Buffer {
  const writer = new WireWriter();
  writer.text(1, user);
  writer.text(2, password);
  return writer.finish();
}

/** Reads the authentication token. Each later request must contain this token. */
export function decodeAuthenticate(buffer: Buffer): string {
  const reader = new WireReader(buffer);
  let token = '';
  while (reader.next()) {
    if (reader.field === 2) token = reader.text();
    else reader.skip();
  }
  return token;
}

export function encodeNothing(): Buffer {
  return Buffer.alloc(0);
}

/** Reads the state of an etcd member. `hasLeader` is false if the member has no contact to the leader of the cluster. */
export function decodeStatus(buffer: Buffer): { version: string; hasLeader: boolean; alarms: string[] } {
  const reader = new WireReader(buffer);
  const status = { version: '', hasLeader: false, alarms: [] as string[] };
  while (reader.next()) {
    if (reader.field === 2) status.version = reader.text();
    else if (reader.field === 4) status.hasLeader = reader.boolean();
    else if (reader.field === 8) status.alarms.push(reader.text());
    else reader.skip();
  }
  return status;
}

/** Counts the members of the cluster that can vote. */
export function decodeMembers(buffer: Buffer): number {
  const reader = new WireReader(buffer);
  let voting = 0;
  while (reader.next()) {
    if (reader.field === 2) {
      const member = reader.message();
      let learner = false;
      while (member.next()) {
        if (member.field === 5) learner = member.boolean();
        else member.skip();
      }
      if (!learner) voting += 1;
    } else reader.skip();
  }
  return voting;
}
