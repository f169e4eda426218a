import { type Adapter, has } from './adapter.ts';

export type MongoDocument = Record<string, unknown>;

/** A `ClientSession` of the driver `mongodb`, which Mongoose uses too. The interface lists only what Pawl uses. */
export interface MongoSession {
  readonly id?: unknown;
  inTransaction(): boolean;
  startTransaction(options?: object): void;
  commitTransaction(): Promise<unknown>;
  endSession(): Promise<unknown>;
}

/** The result of an update. */
export interface MongoWritten {
  readonly matchedCount: unknown;
  readonly upsertedCount?: unknown;
}

/** A `Collection` of the driver `mongodb`. The interface lists only what Pawl uses. */
export interface MongoCollection {
  find(filter: object, options: object): { toArray(): Promise<MongoDocument[]> };
  updateOne(filter: object, update: object, options: object): Promise<MongoWritten>;
  bulkWrite(writes: readonly object[], options: object): Promise<MongoWritten>;
  updateMany(filter: object, update: object, options: object): Promise<unknown>;
  deleteMany(filter: object, options: object): Promise<{ deletedCount: unknown }>;
}

export interface MongoDatabase {
  readonly databaseName: string;
  collection(name: string): MongoCollection;
  command(command: object, options: object): Promise<MongoDocument>;
}

interface MongoConnection {
  readonly client: Driver;
  /** The database that the library uses by default, if that can be known. */
  readonly db: MongoDatabase | undefined;
  /** True if the user has named that database apart from the connection string. */
  readonly isNamed?: boolean;
}

/** A `MongoClient`. Without a name, `db` gives the database of the connection string. */
export interface Driver {
  db(name?: string): MongoDatabase;
  startSession(): MongoSession;
}

/** A user's MongoDB client, whatever its library. */
export interface MongoHandle {
  readonly dialect: 'mongodb';
  /** The same object for a client and all its sessions. */
  readonly owner: object;
  /** Waits until the library is ready, and gives `undefined` if it has no connection. */
  connect(): Promise<MongoConnection | undefined>;
  /** Runs a transaction's callback in a context where the library can find the session. */
  within<T>(session: MongoSession, callback: () => Promise<T>): Promise<T>;
  /** The session, if the user passed one instead of a client. */
  readonly session?: MongoSession;
}

export const mongodb: Adapter<MongoHandle> = {
  name: 'mongodb',
  unavailable: /^MongoWaitQueueTimeoutError /,
  version: { of: versionOf, newestMajor: 8 },
  open(object) {
    if (has<Driver>(object, 'db', 'startSession')) return driverHandle(object, true);
    if (!has(object, 'inTransaction', 'startTransaction', 'advanceClusterTime')) return undefined;
    const session = object as MongoSession & { readonly client: Driver };
    return { ...driverHandle(session.client, !mayHideDatabase(session.client)), session };
  },
};

/** Reads the version from the driver's handshake metadata, which is a promise since version 7. */
async function versionOf(client: unknown): Promise<unknown> {
  type Described = { options?: { metadata?: Promise<{ driver?: { version?: unknown } }> } };
  return (await (client as Described).options?.metadata)?.driver?.version;
}

function driverHandle(client: Driver, knowsDatabase: boolean): MongoHandle {
  return {
    dialect: 'mongodb',
    owner: client,
    connect: async () => ({ client, db: knowsDatabase ? client.db() : undefined }),
    within: (_session, callback) => callback(),
  };
}

/** Returns the default database that Pawl assumes when it is given a session of this client, if it can tell. */
export function databaseOfSessions(client: Driver): MongoDatabase | undefined {
  return mayHideDatabase(client) ? undefined : client.db();
}

/**
 * Whether Mongoose may be using its `dbName` option, which the client doesn't know about. That is likely if the connection
 * string names no database.
 */
function mayHideDatabase(client: Driver): boolean {
  const { options, s } = client as { options?: { driverInfo?: { name?: string } }; s?: { url?: string } };
  return options?.driverInfo?.name === 'Mongoose' && !/:\/\/[^/]*\/[^?]/.test(s?.url ?? '');
}

/** Excludes Mongoose models, which have the same methods but are functions. Their schema would drop the fence's fields. */
export function isCollection(object: unknown): boolean {
  return typeof object === 'object' && has(object, 'updateOne', 'findOne');
}

export function isDatabaseName(name: unknown): name is string {
  return typeof name === 'string' && /^[^/\\. "$\0]{1,63}$/.test(name);
}

export function isCollectionName(name: unknown): name is string {
  return typeof name === 'string' && /^[^$\0]+$/.test(name);
}

/** Whether a session's transaction has not sent anything yet, and so has no snapshot. */
export function isUnused(session: MongoSession): boolean {
  return (session as { transaction?: { isStarting?: boolean } }).transaction?.isStarting === true;
}

/**
 * Returns a proxy of the session that can't end its transaction, and that makes every operation fail after `revoke`.
 *
 * Ending the session isn't enough. Once the commit begins, the driver sends operations outside the transaction, and Mongoose
 * saves a document without its session if that has ended. So `client`, which the driver reads when an operation starts, throws.
 * Operations that have already started get no `serverSession`. Throwing there would go uncaught in version 5.
 */
export function revocable(
  session: MongoSession,
  reject: (why: 'ending' | 'ended') => never,
): { session: MongoSession; revoke(): void } {
  let isRevoked = false;
  const get = (target: MongoSession, name: string | symbol) => {
    if (TRANSACTION_CONTROL_METHODS.has(name)) return () => reject(isRevoked ? 'ended' : 'ending');
    if (isRevoked && name === 'hasEnded') return false;
    if (isRevoked && name === 'client') reject('ended');
    if (isRevoked && name === 'serverSession') return undefined;
    return Reflect.get(target, name);
  };
  // A late write would increment the transaction number, which a retry of the commit still needs.
  const set = (target: MongoSession, name: string | symbol, value: unknown) =>
    isRevoked || Reflect.set(target, name, value);
  const revoke = () => {
    isRevoked = true;
  };
  return { session: new Proxy(session, { get, set }), revoke };
}

const TRANSACTION_CONTROL_METHODS = new Set<string | symbol>([
  'startTransaction',
  'commitTransaction',
  'abortTransaction',
  'withTransaction',
  'endSession',
]);

/** What an error of the driver means. `undefined` for all other errors. */
export function failureOf(
  error: unknown,
): 'timeout' | 'duplicate' | 'aborted' | 'killed' | 'denied' | undefined {
  if (!has(error, 'hasErrorLabel')) return undefined;
  const failure = error as Error & { code?: unknown; hasErrorLabel(label: string): boolean };
  const code = Number(failure.code);
  if (failure.hasErrorLabel('TransientTransactionError')) return 'aborted';
  if (code === INTERRUPTED) return 'killed';
  if (code === UNAUTHORIZED || (code === ATLAS_ERROR && /not allowed to do action/.test(failure.message)))
    return 'denied';
  if (code === MAX_TIME_EXPIRED || failure.name === 'MongoOperationTimeoutError') return 'timeout';
  return code === DUPLICATE_KEY ? 'duplicate' : undefined;
}

const UNAUTHORIZED = 13;
const MAX_TIME_EXPIRED = 50;
const ATLAS_ERROR = 8000;
const DUPLICATE_KEY = 11000;
const INTERRUPTED = 11601;
