import { type Adapter, has } from './adapter.ts';
import type { Driver, MongoDatabase, MongoHandle } from './mongodb.ts';

interface Connection {
  asPromise(): Promise<unknown>;
  getClient(): Driver | undefined;
  readonly db?: MongoDatabase;
  /** The storage exists if the user has set the option `transactionAsyncLocalStorage`. */
  readonly base?: { readonly transactionAsyncLocalStorage?: { run<T>(store: object, work: () => T): T } };
}

/** Takes `mongoose` itself, or one of its connections. */
export const mongoose: Adapter<MongoHandle> = {
  name: 'mongoose',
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
        return client && db && { client, db };
      },
      within: (session, work) => {
        const storage = connection.base?.transactionAsyncLocalStorage;
        return storage === undefined ? work() : storage.run({ session }, work);
      },
    };
  },
};
