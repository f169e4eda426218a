import { failureOf, type MongoCollection, type MongoSession } from '../../adapters/mongodb.ts';
import type { Token } from '../../token.ts';
import { type Claim, refusal } from '../bearer.ts';
import { checkLayout, LAYOUT, unreadableState } from '../layout.ts';
import { parseSortable, sortable } from '../sortable-token.ts';

/*
 * The fence's collection has one document for each resource: `{ _id: resource, token, sessions, writes }`. `sessions` lists the
 * sessions of the token's holder that may be inside a transaction. `writes` counts up, because MongoDB locks a document only for a
 * write that changes it. The document with the empty `_id` has `layout`, and the `floor` of `forget`.
 */

const SHARED = '';

/** These options replace the client's own, which could read old data or change the types of values. */
export const READING = { readPreference: 'primary', raw: false, promoteBuffers: false };
export const DURABLY = { writeConcern: { w: 'majority' } };

/** How long a write waits for an open transaction, in ms, before the fence looks whose it is. */
export const PATIENCE_MS = 250;
/** The time limit would also count the wait for other members. The commit that follows waits for them. */
const BRIEFLY = { writeConcern: { w: 1 }, maxTimeMS: PATIENCE_MS };

export interface Stored {
  /** `undefined` if the resource has no document. */
  readonly token: Token | undefined;
  readonly floor: Token | undefined;
  readonly sessions: readonly unknown[];
}

/** Reads and writes the documents of a fence. */
export class Tokens {
  readonly #collection: MongoCollection;
  readonly #name: string;

  constructor(collection: MongoCollection, name: string) {
    this.#collection = collection;
    this.#name = name;
  }

  /** Creates the collection and its shared document, unless they exist. Also waits until a majority has all earlier writes. */
  async create(): Promise<void> {
    const update = { $setOnInsert: { layout: LAYOUT } };
    await this.#collection.updateOne({ _id: SHARED }, update, { upsert: true, ...DURABLY });
  }

  /** @throws FenceVersionError, FenceUsageError */
  async read(resource: string, session?: MongoSession): Promise<Stored> {
    const options =
      session === undefined ? { ...READING, readConcern: { level: 'local' } } : { ...READING, session };
    const found = await this.#collection.find({ _id: { $in: [SHARED, resource] } }, options).toArray();
    const shared = found.find(({ _id }) => _id === SHARED);
    const own = found.find(({ _id }) => _id !== SHARED);
    const where = (id: string) => `The document "${id}" of the collection ${this.#name}`;
    const tokenIn = (id: string, value: unknown): Token => {
      const token = parseSortable(value);
      if (token === undefined) throw unreadableState(resource, where(id));
      return token;
    };
    if (shared !== undefined) checkLayout(resource, shared.layout, where(SHARED));
    return {
      token: own && tokenIn(resource, own.token),
      floor: shared?.floor === undefined ? undefined : tokenIn(SHARED, shared.floor),
      sessions: Array.isArray(own?.sessions) ? own.sessions : [],
    };
  }

  /**
   * Stores a token outside any transaction, if the resource still has the token of `stored`.
   *
   * @param session is about to begin a transaction. The next holder can then end it.
   * @returns `blocked` if an open transaction has the document
   */
  async raise(
    resource: string,
    token: Token,
    stored: Stored,
    session: MongoSession | undefined,
  ): Promise<'done' | 'changed' | 'blocked'> {
    const sessions = session === undefined ? [] : [session.id];
    const update =
      stored.token === token
        ? { $addToSet: { sessions: { $each: sessions } } }
        : { $set: { token: sortable(token), sessions } };
    try {
      return (await this.#write(resource, stored, update, BRIEFLY)) ? 'done' : 'changed';
    } catch (error) {
      const failure = failureOf(error);
      if (failure === 'timeout') return 'blocked';
      if (failure === 'duplicate') return 'changed';
      throw error;
    }
  }

  /** Stores a token in a transaction that has read `stored`. No other can write the document until the transaction ends. */
  async hold(resource: string, token: Token, stored: Stored, session: MongoSession): Promise<void> {
    // Others see the session in the list until the commit.
    const update = { $set: { token: sortable(token) }, $pull: { sessions: session.id } };
    await this.#write(resource, stored, update, { session });
  }

  /** Raises the floor, then deletes the documents below it. */
  async forget(below: Token): Promise<number> {
    await this.#collection.updateOne({ _id: SHARED }, { $max: { floor: sortable(below) } }, DURABLY);
    const old = { token: { $lt: sortable(below), $regex: '^\\d{19}$' } };
    return Number((await this.#collection.deleteMany(old, DURABLY)).deletedCount);
  }

  async #write(resource: string, { token }: Stored, update: object, options: object): Promise<boolean> {
    const upsert = token === undefined;
    const filter = { _id: resource, token: upsert ? { $exists: false } : sortable(token) };
    const result = await this.#collection.updateOne(
      filter,
      { ...update, $inc: { writes: 1 } },
      { ...options, upsert },
    );
    return upsert || Number(result.matchedCount) === 1;
  }
}

/** @throws StaleTokenError, TokenJumpError */
export function checkClaim(resource: string, claim: Claim, { token, floor }: Stored): void {
  const highest = token === undefined || (floor !== undefined && floor > token) ? floor : token;
  const refused = refusal(resource, claim, highest);
  if (refused !== undefined) throw refused;
}
