import type { Document } from 'mongodb';
import type { Entry, ReadQuery, ReadResult } from '../engine.ts';
import { endOf, startOf } from '../key-ranges.ts';
import { wholeNumber } from '../versions.ts';
import { type Collection, ENTRY, withIds } from './collection.ts';
import { tooLarge } from './failures.ts';

/** Each query is one stage of a pipeline, which can have 1,000. */
const MOST_QUERIES = 900;

export async function read(collection: Collection, { keys, ranges }: ReadQuery): Promise<ReadResult> {
  const queries = [
    [{ $match: withIds(ENTRY, keys) }],
    ...ranges.map(({ prefix, limit }) => range(prefix, limit)),
  ];
  const [byKey = [], ...lists] = await find(collection, queries);
  return { entries: new Map(byKey.map((entry) => [entry.key, entry])), ranges: lists };
}

export async function list(
  collection: Collection,
  prefix: string,
  limit: number,
  after?: string,
): Promise<Entry[]> {
  return (await find(collection, [range(prefix, limit, after)])).flat();
}

function range(prefix: string, limit: number, after?: string): Document[] {
  const _id = { $gte: ENTRY + startOf(prefix, after), $lt: ENTRY + endOf(prefix) };
  return [{ $match: { _id } }, { $sort: { _id: 1 } }, { $limit: limit }];
}

async function find(collection: Collection, queries: readonly Document[][]): Promise<Entry[][]> {
  if (queries.length > MOST_QUERIES) throw tooLarge();
  const { found } = await collection.connection.transaction(({ run }) => collection.snapshot(run, queries));
  return found.map((documents) =>
    documents.map(({ _id, value, version }) => ({
      key: _id.slice(ENTRY.length),
      value,
      version: wholeNumber(String(version)),
    })),
  );
}
