import { type Adapter, has } from './adapter.ts';
import type { Driver, MongoDatabase, MongoHandle, MongoSession } from './mongodb.ts';

interface Connection {
  asPromise(): Promise<unknown>;
  getClient(): Driver | undefined;
  readonly db?: MongoDatabase;
  /** The `dbName` option. Mongoose has no public way to tell it from the driver's default. */
  readonly $dbName?: string;
  /** The storage exists if the user has set the option `transactionAsyncLocalStorage`. */
  readonly base?: Versioned & { readonly transactionAsyncLocalStorage?: Storage };
  transaction(
    this: Connection,
    callback: (session: MongoSession) => unknown,
    options?: object,
  ): Promise<unknown>;
}

interface Versioned {
  readonly version?: string;
}

interface Storage {
  run<T>(store: FencedContext, callback: () => T): T;
  getStore(): Partial<FencedContext> | undefined;
}

/** The same symbols in every copy of Pawl. */
const CLIENT: unique symbol = Symbol.for('pawl.mongoose.client');
const IS_PATCHED = Symbol.for('pawl.mongoose.joins');

/** What Mongoose's async storage holds during the callback of a fenced transaction. */
interface FencedContext {
  readonly session: MongoSession;
  readonly [CLIENT]: Driver | undefined;
  /** The errors of nested `connection.transaction` calls. */
  readonly failures: unknown[];
}

/** Takes `mongoose` itself, or one of its connections. */
export const mongoose: Adapter<MongoHandle> = {
  name: 'mongoose',
  version: { of: (client) => ((client as Connection).base ?? (client as Versioned)).version, newestMajor: 9 },
  open(object) {
    const found = has(object, 'createConnection', 'model')
      ? (object as { connection: unknown }).connection
      : object;
    if (!has(found, 'getClient', 'asPromise', 'model')) return undefined;
    const connection = found as Connection;
    return {
      dialect: 'mongodb',
      owner: connection,
      connect: async () => {
        await connection.asPromise();
        const [client, db] = [connection.getClient(), connection.db];
        return client && db && { client, db, isNamed: connection.$dbName !== undefined };
      },
      within: async (session, callback) => {
        const storage = connection.base?.transactionAsyncLocalStorage;
        if (storage === undefined) return callback();
        joinNestedTransactions(connection);
        const fenced: FencedContext = { session, [CLIENT]: connection.getClient(), failures: [] };
        const result = await storage.run(fenced, callback);
        // MongoDB has no savepoints, so only the whole transaction can undo the writes of a part that has failed.
        if (fenced.failures.length > 0) throw fenced.failures[0];
        return result;
      },
    };
  },
};

/**
 * Makes `connection.transaction` reuse the fenced session when it is called inside a fenced callback. Mongoose would otherwise
 * start another session, which commits separately and without a token. Other calls are unaffected.
 */
function joinNestedTransactions(connection: Connection): void {
  const prototype: Connection = Object.getPrototypeOf(connection);
  const { transaction } = prototype;
  if (typeof transaction !== 'function' || IS_PATCHED in transaction) return;
  const joining: Connection['transaction'] = async function (callback, options) {
    const { session, failures, [CLIENT]: client } = this.base?.transactionAsyncLocalStorage?.getStore() ?? {};
    if (session === undefined || client === undefined || client !== this.getClient())
      return transaction.call(this, callback, options);
    try {
      return await callback(session);
    } catch (error) {
      failures?.push(error);
      throw error;
    }
  };
  prototype.transaction = Object.assign(joining, { [IS_PATCHED]: true });
}
