/** A `MongoClient` of `mongodb`, a `Connection` of Mongoose, or `mongoose` itself. */
export interface MongodbClient {
  startSession(...args: never[]): unknown;
}

/** A `ClientSession` of `mongodb` or Mongoose. */
export interface MongodbSession {
  inTransaction(): boolean;
  abortTransaction(): unknown;
}

/** The library's own type for a session. */
export type SessionOf<D extends MongodbClient> = Awaited<ReturnType<D['startSession']>>;
