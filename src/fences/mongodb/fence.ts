import { handleOf } from '../../adapters/list.ts';
import {
  type Driver,
  databaseOfSessions,
  failureOf,
  isCollectionName,
  isDatabaseName,
  type MongoDatabase,
  type MongoHandle,
  type MongoSession,
} from '../../adapters/mongodb.ts';
import { transactionOf } from '../../adapters/mongodb-abort.ts';
import type { Resolved } from '../../callbacks/resolved.ts';
import { remember } from '../../collections/caches.ts';
import { nestedTransactionError } from '../../database/enclosing-transactions.ts';
import type { MongodbClient, MongodbSession, SessionOf } from '../../database/mongodb.ts';
import { checkResource } from '../../database/resource-name.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { Token } from '../../tokens/token.ts';
import {
  type Bearer,
  type BearerRules,
  type Check,
  type Checks,
  checkRules,
  checkToken,
  claimOf,
} from '../bearer.ts';
import { runCallback } from '../callback.ts';
import { findFencedByCaller, recordFenceCall } from '../fence-calls.ts';
import { checkTokens, type ResourceClaim, Store, type Stores, withTenantFallback } from './store.ts';
import { runTransaction } from './transaction.ts';

/** Databases that no transaction may write. */
const WITHOUT_TRANSACTIONS = ['admin', 'config', 'local'];

const MAX_FENCE_CALLS = 1000;
/** For the last calls of `lease.fence`, by their ids: whether the transaction is still open. */
const isStillOpen = new Map<string, () => boolean>();

/** Options for `mongodbFence`. */
export interface MongodbFenceOptions extends BearerRules {
  /**
   * The database that holds the fence's collection. If a Mongoose connection uses a different one, through `dbName` or `useDb`,
   * the fence keeps its tokens in both. Default: the database in the connection string.
   */
  readonly database?: string | undefined;
  /** The collection that stores the tokens. Default: `pawl_fence`. */
  readonly collection?: string | undefined;
}

/** A fence that stores its tokens in the same MongoDB as your data, so that one transaction both checks the token and writes. */
export interface MongodbFence {
  /**
   * Checks the token, runs `callback` once and commits, all in one transaction. Pass the session to every operation inside `callback`. If
   * an earlier holder is still inside its own transaction, that transaction is aborted.
   *
   * @returns the result of `callback`.
   * @throws the same errors as {@link raise}, and anything that `callback` throws.
   * @throws TransactionEndedError if MongoDB aborted the transaction.
   * @throws WriteUnknownError if the response to the commit was lost.
   * @throws FenceUsageError on a standalone server, which has no transactions.
   */
  transaction<D extends MongodbClient, T>(
    db: D,
    resource: string,
    bearer: Bearer,
    callback: (session: SessionOf<D>) => T,
  ): Promise<Resolved<T>>;
  /**
   * Checks the token inside a transaction that you opened yourself. Call this before the transaction's first operation, and abort
   * the transaction if it throws.
   *
   * @throws the same errors as {@link raise}.
   * @throws FenceUsageError if the session isn't in a transaction.
   * @throws transient errors from the driver, which make `withTransaction` try again.
   */
  fenced(session: MongodbSession, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Stores the token, so that the fence rejects lower tokens from then on. Call this before you read outside a fenced
   * transaction, so that no earlier holder can write after your read.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   * @throws FenceBusyError if the token can't be stored for now, for example because another transaction keeps the fence busy.
   * @throws FenceVersionError if the fence's data is in a format that this release can't use.
   * @throws any error from the driver, in which case the token may or may not have been stored.
   */
  raise(db: MongodbClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Saves space by deleting the stored tokens that are lower than `below`. From then on, the fence rejects every token lower than
   * `below`, for every resource.
   *
   * @param below the result of `pawl.oldestToken()`. A higher value could lock out current holders. All tokens in this fence
   *   must come from that client's store.
   * @returns the number of deleted tokens.
   */
  forget(db: MongodbClient, below: Token): Promise<number>;
  /** The highest token accepted so far. */
  highest(db: MongodbClient, resource: string): Promise<Token | undefined>;
  /** Creates the fence's collection. The other methods do this on first use. */
  migrate(db: MongodbClient): Promise<void>;
}

/**
 * Creates a fence for data in a MongoDB replica set. For a standalone server, use `documentFence` instead.
 *
 * @throws FenceUsageError if an option is invalid.
 */
export function mongodbFence(options: MongodbFenceOptions = {}): MongodbFence {
  const fence = new TransactionFence(options);
  const using = async <T>(db: unknown, resource: string, use: (stores: Stores) => Promise<T>) =>
    fence.using(mongoOf(resource, db), resource, use);
  return {
    transaction: async (db, resource, bearer, callback) =>
      fence.transaction(
        mongoOf(resource, db),
        [{ resource, bearer }],
        callback as (session: unknown) => never,
      ),
    fenced: async (session, resource, bearer) =>
      fence.fence(mongoOf(resource, session), [{ resource, bearer }]),
    raise: (db, resource, bearer) =>
      using(db, resource, (all) =>
        withTenantFallback(all, fence.claimOf({ resource, bearer }), async (stores, claim) => {
          for (const store of stores) await store.raise(claim);
        }),
      ),
    forget: (db, below) =>
      using(db, 'mongodb', async (stores) => {
        checkToken('mongodb', below);
        let forgotten = 0;
        for (const { tokens } of stores) {
          await tokens.create();
          await tokens.read('');
          forgotten += await tokens.forget(below);
        }
        return forgotten;
      }),
    highest: (db, resource) =>
      using(db, resource, async (stores) => {
        checkResource(resource);
        let highest: Token | undefined;
        for (const { tokens } of stores) {
          const { token = 0n } = await tokens.read(resource);
          if (token > (highest ?? 0n)) highest = token;
        }
        return highest;
      }),
    migrate: (db) =>
      using(db, 'mongodb', async (stores) => {
        for (const { tokens } of stores) await tokens.create();
      }),
  };
}

/**
 * The implementation behind {@link mongodbFence}. Leases use it directly, because it can check several resources in one
 * transaction.
 */
export class TransactionFence {
  readonly #database: string | undefined;
  readonly #collection: string;
  readonly #rules: BearerRules;
  /** By client, then by database. */
  readonly #stores = new WeakMap<object, Map<string, Store>>();
  readonly #denied = new WeakSet<Store>();

  constructor(options: MongodbFenceOptions) {
    checkRules(options, { database: 1, collection: 1 });
    const { database, collection = 'pawl_fence', ...rules } = options;
    if (database !== undefined && !isDatabaseName(database)) {
      throw new FenceUsageError('mongodb', 'The option "database" must be the name of a MongoDB database.');
    }
    if (!isCollectionName(collection)) {
      throw new FenceUsageError(
        'mongodb',
        'The option "collection" must be the name of a MongoDB collection.',
      );
    }
    this.#database = database;
    this.#collection = collection;
    this.#rules = rules;
  }

  async transaction<T>(
    mongo: MongoHandle,
    [first, ...others]: Checks,
    callback: (session: MongoSession) => T,
  ): Promise<Resolved<T>> {
    const claims = [this.claimOf(first), ...others.map((check) => this.claimOf(check))] as const;
    if (mongo.session !== undefined) {
      throw new FenceUsageError(
        first.resource,
        'A fenced transaction needs the client, but got a session. To fence the transaction of a session, use lease.fence(session) as its first step.',
      );
    }
    const fencedResource = await findFencedByCaller(
      'mongodb',
      [first, ...others],
      async ({ id }) => isStillOpen.get(id)?.() === true,
    );
    if (fencedResource !== undefined) throw nestedTransactionError(fencedResource);
    const stores = await this.using(mongo, first.resource, async (found) => {
      await found[0].checkTransactions(first.resource);
      await found[0].create();
      return found;
    });
    const run = (session: MongoSession) => runCallback(first, () => callback(session));
    if (others.length > 0) return runTransaction(mongo, stores, claims, run);
    return await withTenantFallback(stores, claims[0], (some, claim) =>
      runTransaction(mongo, some, [claim], run),
    );
  }

  async fence(mongo: MongoHandle, checks: Checks): Promise<void> {
    const [{ resource }] = checks;
    const claims = checks.map((check) => this.claimOf(check));
    const { session } = mongo;
    if (!session?.inTransaction()) {
      throw new FenceUsageError(
        resource,
        `The fence of "${resource}" needs a session whose transaction has begun. Call it first inside withTransaction.`,
      );
    }
    const { number } = transactionOf(session);
    const isOpen = () => session.inTransaction() && transactionOf(session).number === number;
    remember(isStillOpen, recordFenceCall('mongodb', checks), isOpen, MAX_FENCE_CALLS);
    await this.using(mongo, resource, async (stores) => {
      await stores[0].checkTransactions(resource);
      await checkTokens(stores, claims, session);
    });
  }

  claimOf({ resource, bearer, signal, spares }: Check): ResourceClaim {
    checkResource(resource);
    return { resource, claim: claimOf(resource, bearer, this.#rules), signal, spares };
  }

  /** Runs `use` with the fence's stores for this client, and turns a missing privilege into a helpful error. */
  async using<T>(mongo: MongoHandle, resource: string, use: (stores: Stores) => Promise<T>): Promise<T> {
    const found = await mongo.connect();
    if (found === undefined)
      throw new FenceUsageError(resource, 'Mongoose is not connected. Await mongoose.connect() first.');
    const { client } = found;
    const db = this.#database === undefined ? found.db : client.db(this.#database);
    if (db === undefined) {
      throw new FenceUsageError(
        resource,
        `Pawl cannot read Mongoose's dbName option from a session. Pass the same name in the option "database" of the fence.`,
      );
    }
    try {
      return await use([this.#storeIn(client, db), ...(await this.#storeOfSessions(client, db))]);
    } catch (cause) {
      if (failureOf(cause) !== 'denied') throw cause;
      throw new FenceUsageError(
        resource,
        `This database user may not use ${db.databaseName}.${this.#collection}, so nothing was written. ` +
          'Allow find, insert, update and remove there, or set the option "database" to the same value in every process.',
        { cause },
      );
    }
  }

  #storeIn(client: Driver, db: MongoDatabase): Store {
    const stores = this.#stores.getOrInsertComputed(client, () => new Map());
    return stores.getOrInsertComputed(db.databaseName, () => new Store(client, db, this.#collection));
  }

  /**
   * A session doesn't reveal which database Mongoose uses, so `lease.fence` checks its token in the connection string's
   * database. All other calls must therefore check there too. Returns that extra store, if it is needed and the database user
   * may use it.
   */
  async #storeOfSessions(client: Driver, own: MongoDatabase): Promise<Store[]> {
    const db = this.#database === undefined ? databaseOfSessions(client) : undefined;
    if (db === undefined || [own.databaseName, ...WITHOUT_TRANSACTIONS].includes(db.databaseName)) return [];
    const store = this.#storeIn(client, db);
    if (this.#denied.has(store)) return [];
    try {
      await store.create();
      return [store];
    } catch (error) {
      if (failureOf(error) !== 'denied') throw error;
      this.#denied.add(store);
      return [];
    }
  }
}

function mongoOf(resource: string, db: unknown): MongoHandle {
  const handle = handleOf(db);
  if (handle?.dialect === 'mongodb') return handle;
  throw new FenceUsageError(
    resource,
    'A fence in MongoDB needs a MongoClient, mongoose, or a Mongoose connection.',
  );
}
