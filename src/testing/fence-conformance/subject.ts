import type { Token } from '../../tokens/token.ts';
import type { TestRunner } from '../conformance/subject.ts';

/**
 * What a library or database may lack. The suite then tests the lack in place of the feature.
 *
 * - `support`: `lease.transaction` accepts the client. Else it refuses the client before the work runs.
 * - `asyncWork`: the work may be `async`. Else an `async` function is refused.
 * - `transactions`: the work runs in a transaction. Else, as in Redis, it returns its writes, and a newer holder may overtake it.
 * - `server`: the database has a server, with connections and accounts. Else a stopped holder blocks the next until it goes on.
 * - `reconnection`: the client replaces a broken connection. Else later calls fail with Pawl's errors.
 * - `savepoints`: the library has nested transactions.
 * - `fenceCall`: `lease.fence(tx)` fences the library's own transaction. Else it refuses.
 * - `fenceCallTimeout`: after `lease.fence`, a stopped holder loses its transaction. Else it blocks the next until it goes on.
 * - `severalLocks`: `leases.transaction` checks several tokens. Else it refuses.
 * - `forget`: old tokens can be removed. Else `forget` refuses.
 */
export type FenceFeature =
  | 'support'
  | 'asyncWork'
  | 'transactions'
  | 'server'
  | 'reconnection'
  | 'savepoints'
  | 'fenceCall'
  | 'fenceCallTimeout'
  | 'severalLocks'
  | 'forget';

/** A database that holds one number, at first 0, and nothing of a fence. Its methods do not use the library under test. */
export interface FenceSubject<Tx = unknown> {
  /** Where the server listens, without TLS. The suite puts a TCP proxy in front of it. */
  readonly server?: { readonly host: string; readonly port: number };
  /** Opens another client of the library under test, as another process would. The suite closes it. */
  connect(route: FenceRoute): Promise<FenceClient<Tx>>;
  /** The committed number. */
  value(): Promise<number>;
  /** Calls `raise` of the database's fence. */
  raise(resource: string, token: Token): Promise<unknown>;
  /** Calls `forget` of the database's fence. */
  forget(below: Token): Promise<unknown>;
  /** Called after all clients are closed. */
  stop(): Promise<void>;
}

/** How a client of the suite connects to the database. */
export interface FenceRoute {
  /** Connect to this port of 127.0.0.1, and not to the server. */
  readonly proxyPort?: number;
  /** First create the fence's tables as an administrator. Then connect as an account that has only the documented rights. */
  readonly restricted?: boolean;
}

/** A client of the library under test. If the library is synchronous, `read`, `write` and `fail` must be too. */
export interface FenceClient<Tx = unknown> {
  /** What a user passes to `lease.transaction`. */
  readonly db: object;
  read(tx: Tx): number | PromiseLike<number>;
  /** Sets the number. The work returns the result of this call, so for Redis it is a list of commands. */
  write(tx: Tx, value: number): unknown;
  /** Sets the number outside of any transaction. */
  writeUnfenced(value: number): unknown;
  /** Runs a statement that the database refuses, such as the insert of a duplicate key. */
  fail?(tx: Tx): unknown;
  /** Commits behind the back of Pawl, for example with the statement `COMMIT`. */
  commit?(tx: Tx): unknown;
  /** Runs `work` in a transaction of the library, without Pawl, as a framework would. */
  transaction?(work: (tx: Tx) => Promise<void>): PromiseLike<unknown>;
  /** Runs `work` in the library's nested transaction. */
  savepoint?(tx: Tx, work: (tx: Tx) => Promise<void>): PromiseLike<unknown>;
  close(): unknown;
}

/** Options of `fenceConformance`. */
export interface FenceConformanceOptions<Tx = unknown> extends TestRunner {
  /** The library and the database, for the titles of the tests. */
  readonly name: string;
  /** Prepares the database. Called for each test. */
  start(): Promise<FenceSubject<Tx>>;
  /** The features that are missing, each with its reason. */
  readonly lacks?: Readonly<Partial<Record<FenceFeature, string>>>;
}
