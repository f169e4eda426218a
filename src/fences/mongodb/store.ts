import {
  type Driver,
  failureOf,
  isUnused,
  type MongoDatabase,
  type MongoSession,
} from '../../adapters/mongodb.ts';
import { transactionOf } from '../../adapters/mongodb-abort.ts';
import { dropOldest } from '../../collections/caches.ts';
import { enclosingTransactions, nestedTransactionError } from '../../database/enclosing-transactions.ts';
import { READ_OPTIONS } from '../../database/mongodb.ts';
import { FenceBusyError, FenceUsageError } from '../../errors/fence-errors.ts';
import { systemClock, within } from '../../runtime/clock.ts';
import type { Token } from '../../tokens/token.ts';
import type { Claim } from '../bearer.ts';
import type { Spares } from '../interruption.ts';
import { warnOfLostTokens } from '../proof.ts';
import { isStillHeld } from '../stale-token.ts';
import { Eviction } from './eviction.ts';
import { checkClaim, LOCK_WAIT_MS, type Stored, Tokens } from './tokens.ts';

/** MongoDB ends a transaction after 60 s by default, and looks for such transactions every 30 s. */
const MAX_WAIT_MS = 100_000;
/** How long the transaction of an earlier holder may outlive the attempts to end it before the fence warns, in ms. */
const STALLED_MS = 2000;
const MAX_TRACKED_EVICTIONS = 100;
/** How many times `raise` tries, in case a failover loses its write. */
const MAX_RAISE_ATTEMPTS = 5;

/** A resource, and the token that its fence must check. */
export interface ResourceClaim {
  readonly resource: string;
  readonly claim: Claim;
  readonly signal?: AbortSignal | undefined;
  readonly spares?: Spares | undefined;
  /** The store in the connection string's database, which only gets a copy of the token. All of a client's databases share it. */
  readonly copyIn?: Store | undefined;
}

/**
 * Thrown if the higher token in the shared store was copied from another database, for an unrelated lock of the same name. It
 * doesn't make our token stale.
 */
export class OtherTenant extends Error {}

/**
 * The fence's collection in one database.
 *
 * A fenced transaction first writes its resource's document, which locks it until the transaction ends. In MongoDB, only writes
 * outside a transaction wait for such a lock. So a holder first stores its token and session id outside the transaction. If
 * that write is blocked by a lower token, the earlier lease must have ended, and the holder kills the listed sessions.
 */
export class Store {
  readonly client: Driver;
  readonly tokens: Tokens;
  /** The database and the collection. */
  readonly name: string;
  readonly #eviction: Eviction;
  /** For each resource, when the fence first tried to abort the transaction that blocks it. */
  readonly #evictedSince = new Map<string, number>();
  #isCreated = false;
  #hasTransactions = false;

  constructor(client: Driver, db: MongoDatabase, collection: string) {
    this.client = client;
    this.name = `${db.databaseName}.${collection}`;
    this.tokens = new Tokens(db.collection(collection), this.name);
    this.#eviction = new Eviction(client);
  }

  async create(): Promise<void> {
    if (!this.#isCreated) await this.tokens.create();
    this.#isCreated = true;
  }

  /** @throws FenceUsageError on a single server */
  async checkTransactions(resource: string): Promise<void> {
    if (this.#hasTransactions) return;
    const { setName, msg } = await this.client.db('admin').command({ hello: 1 }, READ_OPTIONS);
    if (setName === undefined && msg !== 'isdbgrid') {
      throw new FenceUsageError(
        resource,
        'This MongoDB is a single server, which has no transactions. ' +
          'Start it as a replica set, which may have one member, or fence one document with documentFence from pawl/fences/mongodb.',
      );
    }
    this.#hasTransactions = true;
  }

  /** Stores a token outside any transaction, and waits until a majority of the members have it. */
  async raise(resourceClaim: ResourceClaim): Promise<void> {
    await this.create();
    for (let left = MAX_RAISE_ATTEMPTS; left > 0; left -= 1) {
      await this.#check(resourceClaim);
      await this.#raiseOnPrimary(resourceClaim);
      if (await this.tokens.confirm(resourceClaim.resource, resourceClaim.claim.token)) return;
    }
    throw new FenceBusyError(
      resourceClaim.resource,
      `MongoDB keeps losing the token of "${resourceClaim.resource}". Try again.`,
    );
  }

  /** Stores a token for a session whose transaction has sent nothing yet. {@link hold} must follow. */
  async announce(resourceClaim: ResourceClaim, session: MongoSession): Promise<void> {
    // A token that has jumped too far must not be stored.
    if (resourceClaim.claim.minHighest > 0n) await this.#check(resourceClaim);
    await this.#raiseOnPrimary(resourceClaim, session);
  }

  /** Checks the token in the session's transaction, and locks the resource's document until that ends. */
  async hold(resourceClaim: ResourceClaim, session: MongoSession, isAnnounced: boolean): Promise<void> {
    const { resource, claim } = resourceClaim;
    if (isAnnounced) {
      // If `forget` raises the lowest allowed token after this read, it deletes the document, or waits for the transaction.
      const [checked, held] = [
        this.#check(resourceClaim),
        this.tokens.holdRaised(resource, claim.token, session),
      ];
      await Promise.allSettled([checked, held]);
      await checked;
      if (await held) return;
    }
    const stored = await this.#check(resourceClaim, session);
    try {
      await this.tokens.hold(resource, claim.token, stored, session);
      this.#evictedSince.delete(resource);
    } catch (error) {
      if (failureOf(error) === 'aborted') await this.#evict(resource, claim.token, stored);
      throw error;
    }
  }

  /** Ends the transaction of a session, also while one of its operations is running. Never rejects. */
  async interrupt(session: MongoSession, spares: Spares | undefined): Promise<void> {
    const open = { sessions: [session.id], transactions: [transactionOf(session)] };
    const onPool = this.#eviction.end(open);
    if ((await within(systemClock, LOCK_WAIT_MS, onPool)) === undefined)
      await spares?.mongodb(this.client, (own) => new Eviction(own).end(open)).catch(() => {});
    // Wait for the kill, because the driver is about to reuse the session for other callers.
    await onPool;
  }

  async #raiseOnPrimary(resourceClaim: ResourceClaim, session?: MongoSession): Promise<void> {
    const { resource, claim, signal } = resourceClaim;
    for (let waitedMs = 0; waitedMs < MAX_WAIT_MS; waitedMs += LOCK_WAIT_MS) {
      signal?.throwIfAborted();
      const result = await this.tokens.raise(resource, claim.token, session, resourceClaim.copyIn === this);
      if (result === 'done') return void this.#evictedSince.delete(resource);
      const stored = await this.#check(resourceClaim);
      if (result === 'refused') continue;
      if (
        enclosingTransactions('mongodb', [{ resource, bearer: claim }]).some(
          ({ shared }) => shared.length > 0,
        )
      )
        throw nestedTransactionError(resource);
      await this.#evict(resource, claim.token, stored);
    }
    throw new FenceBusyError(
      resource,
      `Another transaction has blocked the fence of "${resource}" for ${MAX_WAIT_MS} ms, so nothing was written. Try again.`,
    );
  }

  /** @throws StaleTokenError, TokenJumpError, OtherTenant */
  async #check({ resource, claim, copyIn }: ResourceClaim, session?: MongoSession): Promise<Stored> {
    const stored = await this.tokens.read(resource, session);
    // The snapshot of a transaction may be older than the collection.
    if (!stored.isCreated && session === undefined) {
      warnOfLostTokens(`The collection ${this.name}`);
      this.#isCreated = false;
    }
    const isHigherCopy = copyIn === this && stored.isCopy && (stored.token ?? 0n) > claim.token;
    // No later holder of the same lock can exist while this lease is held.
    if (isHigherCopy && (await isStillHeld(claim.bearer))) throw new OtherTenant();
    checkClaim(resource, claim, stored);
    return stored;
  }

  async #evict(resource: string, token: Token, stored: Stored): Promise<void> {
    if (stored.token === undefined || stored.token >= token) return;
    const nowMs = systemClock.monotonicMs();
    const sinceMs = this.#evictedSince.get(resource) ?? nowMs;
    dropOldest(this.#evictedSince.set(resource, sinceMs), MAX_TRACKED_EVICTIONS);
    if (nowMs - sinceMs > STALLED_MS) this.#eviction.warn(this.name);
    await this.#eviction.end(stored);
  }
}

/** The places that hold the tokens of one fence. */
export type Stores = readonly [Store, ...Store[]];

/** Runs `use` on both stores. After an {@link OtherTenant} error from the shared store, retries with only the first. */
export async function withTenantFallback<T>(
  stores: Stores,
  resourceClaim: ResourceClaim,
  use: (stores: Stores, resourceClaim: ResourceClaim) => Promise<T>,
): Promise<T> {
  const [own, copyIn] = stores;
  try {
    return await use(stores, { ...resourceClaim, copyIn });
  } catch (error) {
    if (!(error instanceof OtherTenant)) throw error;
    return use([own], resourceClaim);
  }
}

/** Checks the tokens in each store, in the session's transaction. */
export async function checkTokens(
  stores: readonly Store[],
  claims: readonly ResourceClaim[],
  session: MongoSession,
): Promise<void> {
  for (const store of stores) await store.create();
  // If the transaction already has a snapshot, a write from outside would conflict with it.
  const canStoreTokenFirst = isUnused(session);
  if (canStoreTokenFirst)
    for (const store of stores)
      for (const resourceClaim of claims) await store.announce(resourceClaim, session);
  for (const store of stores)
    for (const resourceClaim of claims) await store.hold(resourceClaim, session, canStoreTokenFirst);
}
