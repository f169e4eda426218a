import type { Version } from '../core/records.ts';
import type { ConditionalWrite } from '../core/write.ts';

export type { Version } from '../core/records.ts';
export type { Condition, ConditionalWrite, Message } from '../core/write.ts';

/** A key with its value in the store. */
export interface Entry {
  readonly key: string;
  readonly value: string;
  /** The version of the commit that wrote this value. */
  readonly version: Version;
}

/**
 * The keys and ranges to read. For a range, the result has the first `limit` entries whose key starts with `prefix`. Keys are in
 * byte order.
 */
export interface ReadQuery {
  readonly keys: readonly string[];
  readonly ranges: readonly { readonly prefix: string; readonly limit: number }[];
}

export interface ReadResult {
  /** The entries of {@link ReadQuery.keys}, by key. A key that does not exist is missing. */
  readonly entries: ReadonlyMap<string, Entry>;
  /** One list for each of {@link ReadQuery.ranges}, in the same order. */
  readonly ranges: readonly (readonly Entry[])[];
}

/** The result of one conditional write of a batch. */
export type CommitResult =
  /**
   * The engine has made the write. `version` is higher than all earlier versions of the same keys, even if a key was deleted in
   * between. It is also higher than the version of each write that had finished before this write began.
   *
   * There are two exceptions. A write without puts may repeat a version. Writes of one batch may share a version if they have no
   * key in common.
   */
  | { readonly kind: 'committed'; readonly version: Version }
  /** The engine has changed nothing, because these keys do not have the expected versions. */
  | { readonly kind: 'conflict'; readonly keys: readonly string[] }
  /** The engine has changed nothing, because these sessions have ended or never existed. */
  | { readonly kind: 'sessionsEnded'; readonly sessions: readonly string[] };

/** What an engine guarantees. The CLI and the docs show this data as a table. */
export interface EngineGuarantees {
  readonly engine: string;
  /** Which failures the stored locks survive, in words. */
  readonly survives: string;
  readonly expiryDecidedBy: string;
  readonly tokensRestOn: string;
  readonly wakeUp: string;
  /** Whether a commit is on disk before the caller gets the answer (S9). */
  readonly durable: boolean;
  readonly mutualExclusion: 'yes' | 'clock-dependent';
  /**
   * True for every engine. A paused lock holder can continue after its lease has ended, and no lock service can stop its late
   * write.
   */
  readonly needsFencing: true;
  /** The shortest TTL that the engine supports, in ms. */
  readonly minTtlMs: number;
  /** Longest time from the end of a session until the engine reports it, in ms (L1). */
  readonly sweepMs: number;
}

/** One setting of the store, and whether it is safe for locks. */
export interface Finding {
  /** The setting and its value, such as `appendfsync everysec`. */
  readonly setting: string;
  /** What the store can lose because of this setting. `null` if the setting is safe. */
  readonly warning: string | null;
}

/**
 * What an engine must do. An engine connects Pawl to a store. It stores data with conditional writes, decides whether sessions
 * are alive, and delivers messages. A session shows that a client is alive. The lock logic is in `core/` and is the same for all
 * engines. `pawl/testing` has tests that every engine must pass.
 *
 * If the store cannot be reached, a method rejects with `EngineUnavailableError`. The error's outcome is `definite` only if the
 * operation certainly did not happen. An engine answers `conflict` or `sessionsEnded` only if it is certain.
 *
 * If a query or a batch is too large for the store, the method rejects with `InvalidArgumentError`, and nothing happens. The
 * caller can then try smaller ones.
 *
 * An engine knows nothing of locks and queues, and does not retry. It never ends a session because of the time of a client's
 * clock.
 */
export interface Engine {
  readonly guarantees: EngineGuarantees;
  /** How many commits the caller should run at the same time for the best throughput. Default 1. */
  readonly commitsAtOnce?: number;
  /**
   * The maximum number of keys whose versions one write may check, if the store has a limit. Pawl combines several lock commands
   * into one write only up to this limit. Such a write also depends on at most `maxConditions + 32` sessions.
   */
  readonly maxConditions?: number;
  /** @deprecated Use {@link maxConditions}. */
  readonly maxGuards?: number;
  /** Whether the store is in this process, so that listening costs nothing. Otherwise a client listens only when it has to. */
  readonly isInProcess?: boolean;

  /** Reads all requested entries from one snapshot, so no commit can change some of them in between. */
  read(query: ReadQuery): Promise<ReadResult>;

  /**
   * Lists the entries whose key starts with `prefix` and is greater than `after`, in byte order. To get a long list, call this
   * method several times. A commit can then change entries between two calls.
   *
   * @param limit the maximum number of entries, 1 or more. If the result has fewer entries, the list is complete.
   */
  list(prefix: string, limit: number, after?: string): Promise<readonly Entry[]>;

  /**
   * Commits the writes of a batch in order. A write happens completely or not at all, and has its own result. If two writes use
   * the same key, the second one sees the result of the first one. The whole batch needs only one round trip and one flush to
   * disk.
   *
   * If a batch has no puts, it grants no lock. So the engine may answer before this batch is on disk. The next flush must include
   * it.
   */
  commit(batch: readonly ConditionalWrite[]): Promise<readonly CommitResult[]>;

  /**
   * Opens a session that expires after `ttlMs`, unless the client renews it. The engine measures the time, not the client. If the
   * session is already open, this call renews it.
   *
   * @param id a new id that the caller has chosen: 1 to 64 characters of `A–Z a–z 0–9 _ -`.
   * @returns false if a session with this id has ended. An ended session cannot be opened again.
   */
  openSession(id: string, ttlMs: number): Promise<boolean>;

  /**
   * Renews each live session for its whole TTL.
   *
   * @returns the sessions that were alive. All other sessions have ended forever (S3).
   */
  keepAlive(ids: readonly string[]): Promise<ReadonlySet<string>>;

  /** {@link keepAlive} of one session and then {@link list}, in one round trip. @returns `undefined` if the session has ended. */
  keepAliveAndList?(id: string, prefix: string, limit: number): Promise<readonly Entry[] | undefined>;

  /**
   * The time until each of these sessions expires, in ms by the store's clock. Ended sessions are missing in the result. This
   * call renews no session. If a store cannot tell these times, its engine does not have this method.
   */
  timesLeft?(ids: readonly string[]): Promise<ReadonlyMap<string, number>>;

  /** Ends a session now. Does nothing if the session has already ended. */
  endSession(id: string): Promise<void>;

  /**
   * Calls `listener` with ended sessions, at most `sweepMs` after their end. The listener must remove the locks and requests of
   * these sessions, and then call {@link forgetSessions}.
   *
   * The engines of a store report an ended session to only one listener at a time. If nobody calls {@link forgetSessions} within
   * a few seconds, they report the session again, perhaps to another listener.
   *
   * @param listener may return a promise that resolves when the locks are removed. Then the listener gets at most a few hundred
   * sessions at a time.
   * @param options set `lazy` if no client of this engine waits for a lock. Then a report may be about 10 s late, and the watch
   * costs the store almost nothing.
   * @returns a function that stops the watch.
   */
  watchEndings(
    listener: (ids: readonly string[]) => unknown,
    options?: { readonly lazy: boolean },
  ): () => void;

  /**
   * Call this when the locks and requests of ended sessions are removed. The engine then stops reporting these sessions. They
   * stay ended.
   *
   * @param unless a prefix. If the store still has an entry whose key starts with it, the engine keeps the sessions and reports
   * them again. After a failover, deleted entries can be back. So an engine whose store can lose writes must check this in the
   * same atomic step. Other engines may ignore `unless`.
   */
  forgetSessions(ids: readonly string[], unless?: string): Promise<void>;

  /** {@link endSession} and then {@link forgetSessions}, in one round trip. */
  discardSession?(id: string, unless: string): Promise<void>;

  /**
   * Calls `listener` with each message that a commit sends to `inbox`, and with the version of that commit. A message can be lost
   * or arrive twice. The subscription is active when the next call to this engine returns, if the store can be reached.
   *
   * Subscribe to an inbox at one engine only. An engine may deliver its own messages directly, so other engines do not get them.
   *
   * @returns a function that ends the subscription.
   */
  subscribe(inbox: string, listener: (message: string, version: Version) => void): () => void;

  /**
   * Makes all later versions higher than `version`. Call this after the store was restored from an old backup. Otherwise new
   * fencing tokens could be lower than old ones.
   *
   * @returns the last version before this call.
   */
  raiseVersion(version: Version): Promise<Version>;

  /** Checks the settings of the store that matter for its guarantees. Some stores do not report all settings. */
  check?(): Promise<readonly Finding[]>;

  /** Only for a store in Postgres: runs a statement there. `lease.fence` creates its tables with it, outside the user's transaction. */
  runInPostgres?(text: string): Promise<unknown>;

  /**
   * Stops all timers and closes the connections that the engine has opened. Does not end sessions. A second call waits for the
   * first one.
   */
  close(): Promise<void>;
}

/** Whether a write only checks conditions and changes nothing. For such a write, the engine only has to read. */
export function changesNothing({ puts, deletes, messages }: ConditionalWrite): boolean {
  return puts.length + deletes.length + messages.length === 0;
}

/**
 * Checks the sessions of a write, and then its conditions.
 *
 * @param versionOf returns the version of a key in the store, or `null` if the key does not exist.
 * @returns the result of a write that must not happen. `undefined` if the write may happen.
 */
export function whyRefused(
  { alive, conditions }: ConditionalWrite,
  isAlive: (session: string) => boolean,
  versionOf: (key: string) => Version | null,
): CommitResult | undefined {
  const sessions = alive.filter((id) => !isAlive(id));
  if (sessions.length > 0) return { kind: 'sessionsEnded', sessions };
  const differing = conditions.filter(({ key, version }) => versionOf(key) !== version);
  return differing.length > 0 ? { kind: 'conflict', keys: differing.map(({ key }) => key) } : undefined;
}

/**
 * Finishes a batch that the store has refused as a whole, because some of its sessions have ended.
 *
 * @param commit commits the writes that need none of these sessions.
 */
export async function commitWithout(
  ended: readonly string[],
  writes: readonly ConditionalWrite[],
  commit: (others: readonly ConditionalWrite[]) => Promise<readonly CommitResult[]>,
): Promise<readonly CommitResult[]> {
  const isEnded = new Set(ended);
  const endedOf = writes.map(({ alive }) => alive.filter((id) => isEnded.has(id)));
  const others = (await commit(writes.filter((_, i) => endedOf[i]?.length === 0))).values();
  return endedOf.map((sessions) =>
    sessions.length > 0 ? { kind: 'sessionsEnded', sessions } : (others.next().value as CommitResult),
  );
}
