import {
  failureOf,
  type MongoCollection,
  type MongoSession,
  type MongoWritten,
} from '../../adapters/mongodb.ts';
import { type TransactionId, transactionOf } from '../../adapters/mongodb-abort.ts';
import { checkLayout, FORMAT, unreadableState } from '../../database/layout.ts';
import { READ_OPTIONS } from '../../database/mongodb.ts';
import type { Token } from '../../tokens/token.ts';
import { type Claim, rejection } from '../bearer.ts';
import { unconfirmedResponse } from '../proof.ts';
import { parseSortable, sortable } from '../sortable-token.ts';

/*
 * The fence's collection has one document per resource, whose `_id` is the resource's name. Besides `token`, it has:
 *
 * - `sessions`: the holder's sessions that may be in a transaction.
 * - `transactions`: the same with each transaction's number. An older document may lack it.
 * - `writes`: a counter, because MongoDB only locks a document if a write changes it.
 * - `copied`: the last token that a call stored here in addition to its own database.
 *
 * The document with the empty `_id` has `layout`, and `floor`, the lowest token that `forget` still allows.
 */

/** Revision 2 adds `copied`. A token that was stored without it never counts as a copy. */
const LAYOUT = `${FORMAT}.2`;
const EARLIER_LAYOUT = `${FORMAT}.1`;
const SHARED_ID = '';
const TOKEN_PATTERN = '^\\d{19}$';

export const DURABLY = { writeConcern: { w: 'majority' } };

/** How long a write waits for an open transaction before the fence checks who is blocking it. */
export const LOCK_WAIT_MS = 250;
/** Uses `w: 1`, because waiting for replication would count against the timeout. The commit that follows waits for a majority. */
const QUICK_WRITE_OPTIONS = { writeConcern: { w: 1 }, maxTimeMS: LOCK_WAIT_MS };

export interface Stored {
  /** `undefined` if the resource has no document. */
  readonly token: Token | undefined;
  /** Whether the token is a copy from the fence of another database. */
  readonly isCopy: boolean;
  readonly floor: Token | undefined;
  readonly sessions: readonly unknown[];
  readonly transactions: readonly TransactionId[];
  /** False if the collection was dropped or emptied. */
  readonly isCreated: boolean;
}

/** Reads and writes the documents of a fence. */
export class Tokens {
  readonly #collection: MongoCollection;
  readonly #name: string;

  constructor(collection: MongoCollection, name: string) {
    this.#collection = collection;
    this.#name = name;
  }

  /** Creates the collection and its shared document, unless they exist. Raises an earlier revision. */
  async create(): Promise<void> {
    const update = { $setOnInsert: { layout: LAYOUT } };
    const written = await this.#collection.updateOne({ _id: SHARED_ID }, update, {
      upsert: true,
      ...DURABLY,
    });
    if (!hasWritten(this.#name, written)) throw unconfirmedResponse(this.#name, 'MongoDB');
    const earlier = { _id: SHARED_ID, layout: EARLIER_LAYOUT };
    await this.#collection.updateOne(earlier, { $set: { layout: LAYOUT } }, DURABLY);
  }

  /** @throws FenceVersionError, FenceUsageError */
  async read(resource: string, session?: MongoSession): Promise<Stored> {
    const options =
      session === undefined
        ? { ...READ_OPTIONS, readConcern: { level: 'local' } }
        : { ...READ_OPTIONS, session };
    const found = await this.#collection.find({ _id: { $in: [SHARED_ID, resource] } }, options).toArray();
    if (!Array.isArray(found)) throw unconfirmedResponse(resource, 'MongoDB');
    const shared = found.find(({ _id }) => _id === SHARED_ID);
    const own = found.find(({ _id }) => _id !== SHARED_ID);
    const where = (id: string) => `The document "${id}" of the collection ${this.#name}`;
    const tokenIn = (id: string, value: unknown): Token => {
      const token = parseSortable(value);
      if (token === undefined) throw unreadableState(resource, where(id));
      return token;
    };
    if (shared !== undefined) checkLayout(resource, shared.layout, where(SHARED_ID));
    return {
      token: own && tokenIn(resource, own.token),
      isCopy: own !== undefined && own.copied === own.token,
      floor: shared?.floor === undefined ? undefined : tokenIn(SHARED_ID, shared.floor),
      sessions: Array.isArray(own?.sessions) ? own.sessions : [],
      transactions: Array.isArray(own?.transactions) ? own.transactions.map(transactionIn) : [],
      isCreated: shared !== undefined,
    };
  }

  /**
   * Stores a token outside any transaction, unless the resource has a higher one. This does not look at the floor.
   *
   * @param session is about to begin a transaction. The next holder can then end it.
   * @returns `blocked` if an open transaction has the document; `rejected` if the document may have another token
   */
  async raise(
    resource: string,
    token: Token,
    session: MongoSession | undefined,
    isCopy: boolean,
  ): Promise<'done' | 'refused' | 'blocked'> {
    const own = sortable(token);
    const copied = isCopy ? { copied: own } : undefined;
    const takeOver = {
      filter: { _id: resource, token: { $lt: own, $regex: TOKEN_PATTERN } },
      update: { $set: { token: own, sessions: [], transactions: [], ...copied } },
    };
    const listed = session && { $addToSet: { sessions: session.id, transactions: transactionOf(session) } };
    const join = {
      filter: { _id: resource, token: own },
      update: { ...listed, ...(copied && { $setOnInsert: copied }), $inc: { writes: 1 } },
      upsert: true,
    };
    try {
      const writes = [{ updateOne: takeOver }, { updateOne: join }];
      const written = await this.#collection.bulkWrite(writes, { ordered: true, ...QUICK_WRITE_OPTIONS });
      return hasWritten(resource, written) ? 'done' : 'refused';
    } catch (error) {
      const failure = failureOf(error);
      if (failure === 'timeout') return 'blocked';
      if (failure === 'duplicate') return 'refused';
      throw error;
    }
  }

  /** Whether the primary and a majority have this token. A failover may have lost what {@link raise} stored. */
  async confirm(resource: string, token: Token): Promise<boolean> {
    // A no-op write isn't blocked by transactions, but still waits until a majority has all earlier writes.
    const own = { token: sortable(token) };
    return hasWritten(
      resource,
      await this.#collection.updateOne({ _id: resource, ...own }, { $set: own }, DURABLY),
    );
  }

  /** Like {@link hold}, without a read. @returns false if the document has changed hands since {@link raise} listed the session */
  async holdRaised(resource: string, token: Token, session: MongoSession): Promise<boolean> {
    const filter = { _id: resource, token: sortable(token), sessions: session.id };
    return hasWritten(
      resource,
      await this.#collection.updateOne(filter, lockingUpdate(token, session), { session }),
    );
  }

  /** Stores a token in a transaction that has read `stored`. No other can write the document until the transaction ends. */
  async hold(resource: string, token: Token, stored: Stored, session: MongoSession): Promise<void> {
    const filter = {
      _id: resource,
      token: stored.token === undefined ? { $exists: false } : sortable(stored.token),
    };
    const options = { session, upsert: stored.token === undefined };
    const written = await this.#collection.updateOne(filter, lockingUpdate(token, session), options);
    if (!hasWritten(resource, written)) throw unconfirmedResponse(resource, 'MongoDB');
  }

  /** Raises the floor, then deletes the documents below it. */
  async forget(below: Token): Promise<number> {
    const raised = await this.#collection.updateOne(
      { _id: SHARED_ID },
      { $max: { floor: sortable(below) } },
      DURABLY,
    );
    if (!hasWritten(this.#name, raised)) throw unconfirmedResponse(this.#name, 'MongoDB');
    const old = { token: { $lt: sortable(below), $regex: TOKEN_PATTERN } };
    return Number((await this.#collection.deleteMany(old, DURABLY)).deletedCount);
  }
}

/** The update that locks the document. It also unlists the session, which other clients only see after the commit. */
function lockingUpdate(token: Token, session: MongoSession): object {
  const $pull = {
    sessions: session.id,
    transactions: { number: transactionOf(session).number, 'id.id': uuidOf(session) },
  };
  return { $set: { token: sortable(token) }, $pull, $inc: { writes: 1 } };
}

function uuidOf(session: MongoSession): unknown {
  return (session.id as { id?: unknown } | undefined)?.id;
}

function transactionIn(stored: Partial<TransactionId> | null): TransactionId {
  return { id: stored?.id, number: Number(stored?.number) };
}

/**
 * Whether an update has found or created its document.
 *
 * @param outcome as for {@link unconfirmedResponse}
 * @throws FenceUsageError if the response doesn't say
 */
export function hasWritten(
  resource: string,
  response: MongoWritten | undefined,
  outcome?: 'indefinite',
): boolean {
  const count = Number(response?.matchedCount ?? Number.NaN) + Number(response?.upsertedCount ?? 0);
  if (Number.isNaN(count)) throw unconfirmedResponse(resource, 'MongoDB', outcome);
  return count > 0;
}

/** @throws StaleTokenError, TokenJumpError */
export function checkClaim(resource: string, claim: Claim, { token, floor }: Stored): void {
  const highest = token === undefined || (floor !== undefined && floor > token) ? floor : token;
  const rejected = rejection(resource, claim, highest);
  if (rejected !== undefined) throw rejected;
}
