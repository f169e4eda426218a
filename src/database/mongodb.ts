/** A `MongoClient` from `mongodb`, a Mongoose `Connection`, or `mongoose` itself. */
export interface MongodbClient {
  startSession(...args: never[]): unknown;
}

/** A `ClientSession` from `mongodb` or Mongoose. */
export interface MongodbSession {
  inTransaction(): boolean;
  abortTransaction(): unknown;
}

/** The library's own type for a session. */
export type SessionOf<D extends MongodbClient> = Awaited<ReturnType<D['startSession']>>;

/** These options replace the client's own, which could read old data or change the types of values. */
export const READ_OPTIONS = { readPreference: 'primary', raw: false, promoteBuffers: false };
