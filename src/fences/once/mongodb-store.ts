import { handleOf } from '../../adapters/list.ts';
import {
  isCollectionName,
  isDatabaseName,
  type MongoDatabase,
  type MongoDocument,
} from '../../adapters/mongodb.ts';
import { FenceUsageError } from '../errors.ts';
import { checkLayout, LAYOUT } from '../layout.ts';
import { READING } from '../mongodb/tokens.ts';
import type { MongodbClient } from '../mongodb/types.ts';
import { checkFenceOptions } from '../unknown-option.ts';
import type { OnceStore, UnfinishedRun } from './store.ts';

/** Stores idempotency keys and their results in MongoDB. */
export interface MongodbOnceStore extends OnceStore {
  /** Effects that started, but did not finish within `runMs`. They may have happened or not. */
  unfinished(): Promise<UnfinishedRun[]>;
  /** Deletes the records whose `keepMs` has passed. Call this regularly. */
  deleteExpired(): Promise<void>;
}

/** Options of `mongodbOnceStore`. */
export interface MongodbOnceOptions {
  /** Default: the client's database. */
  readonly database?: string;
  /** Default: `pawl_once`. */
  readonly collection?: string;
}

/*
 * A record is `{ _id: key, run, repeat, done, value, untilMs }`. While the effect runs, `untilMs` is the time after which it counts as
 * crashed. Later, it is the time until which the result is kept. The document with the `_id` 0 has `layout`.
 */

const NOW_MS = { $toDouble: '$$NOW' };
/** Also true for a new document, because a missing field is lower than any number. */
const IS_OVER = { $lte: ['$untilMs', NOW_MS] };
const BYTEWISE = { collation: { locale: 'simple' } };
const WRITING = { ...BYTEWISE, writeConcern: { w: 'majority', j: true } };

/**
 * Creates a store for `once` in a MongoDB collection, also on a single server. All times come from the clock of the server, and each
 * write waits for a majority.
 *
 * @param db a `MongoClient`, or `mongoose` or one of its connections
 * @throws FenceUsageError if an option is invalid, or `db` is no client of MongoDB
 */
export function mongodbOnceStore(db: MongodbClient, options: MongodbOnceOptions = {}): MongodbOnceStore {
  checkFenceOptions('once', options, { database: 1, collection: 1 });
  const { database, collection = 'pawl_once' } = options;
  if (!isCollectionName(collection) || (database !== undefined && !isDatabaseName(database)))
    throw new FenceUsageError(
      'once',
      'The options "database" and "collection" must be names that MongoDB allows.',
    );
  const handle = handleOf(db);
  if (handle?.dialect !== 'mongodb' || handle.session !== undefined) {
    throw new FenceUsageError(
      collection,
      'The store of once needs a MongoClient, or mongoose or one of its connections. It takes no session, because a rollback would lose its records.',
    );
  }

  /** Creates or changes one document. @returns the document afterwards, and `over` */
  const upsert = async (place: MongoDatabase, _id: string | 0, update: object): Promise<MongoDocument> => {
    const fields = { layout: 1, run: 1, repeat: 1, done: 1, value: 1, over: IS_OVER };
    const command = {
      findAndModify: collection,
      query: { _id },
      update,
      fields,
      upsert: true,
      new: true,
      ...WRITING,
    };
    return (await place.command(command, READING)).value as MongoDocument;
  };
  let isChecked = false;
  const open = async (): Promise<MongoDatabase> => {
    const found = await handle.connect();
    const place = database === undefined ? found?.db : found?.client.db(database);
    if (place === undefined)
      throw new FenceUsageError(collection, 'Mongoose is not connected. Call its connect first.');
    if (!isChecked) {
      const { layout } = await upsert(place, 0, { $setOnInsert: { layout: LAYOUT } });
      checkLayout(collection, layout, `The document 0 of the collection ${collection}`);
      isChecked = true;
    }
    return place;
  };
  const records = async () => (await open()).collection(collection);
  const replaceIf = async (key: string, condition: object, record: object) =>
    upsert(await open(), key, [
      { $replaceWith: { $cond: [condition, { _id: '$_id', ...record }, '$$ROOT'] } },
    ]);

  return {
    async begin(key, run, { runMs, takeOver }) {
      const isUnfinished = { $eq: ['$done', false] };
      const mayBegin = { $and: [IS_OVER, takeOver || { $not: isUnfinished }] };
      const begun = {
        run: { $literal: run },
        repeat: isUnfinished,
        done: false,
        untilMs: { $add: [NOW_MS, runMs] },
      };
      const record = await replaceIf(key, mayBegin, begun);
      if (record.done) return { state: 'done', value: String(record.value) };
      if (record.run === run) return { state: 'begun', repeat: record.repeat === true };
      return record.over ? { state: 'unfinished', run: String(record.run) } : { state: 'running' };
    },
    async finish(key, value, keepMs = Number.POSITIVE_INFINITY) {
      const done = { done: true, value: { $literal: value }, untilMs: { $add: [NOW_MS, keepMs] } };
      return String((await replaceIf(key, { $not: '$done' }, done)).value);
    },
    async forget(key, run) {
      await (await records()).deleteMany({ _id: key, run, done: false }, WRITING);
    },
    async giveUp(key, run) {
      await (await records()).updateOne(
        { _id: key, run, done: false },
        [{ $set: { untilMs: NOW_MS } }],
        WRITING,
      );
    },
    async unfinished() {
      const reading = { ...READING, ...BYTEWISE, sort: { _id: 1 } };
      const found = await (await records()).find({ done: false, $expr: IS_OVER }, reading).toArray();
      return found.map(({ _id, run }) => ({ key: String(_id), run: String(run) }));
    },
    async deleteExpired() {
      await (await records()).deleteMany({ done: true, $expr: IS_OVER }, WRITING);
    },
  };
}
