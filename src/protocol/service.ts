import type { Mode } from '../core/records.ts';
import type { EngineGuarantees } from '../engines/engine.ts';
import type { Token } from '../tokens/token.ts';
import type { grant, LockCall, ResponseOf } from './calls.ts';
import type { ValueOf } from './codecs.ts';
import type { HolderState } from './lock-state.ts';
import type { SessionEvent } from './messages.ts';

export type { HolderState, Inspection, LockState } from './lock-state.ts';

/** A granted lock with its token. */
export type GrantedLock = ValueOf<typeof grant>;

/**
 * Signs the token of a newly acquired lock, so that a resource can verify where it came from. You can implement it with
 * `signSequencer` from `pawl/fences/sequencer`.
 */
export type SignGrant = (grant: {
  readonly lock: string;
  readonly mode: Mode;
  readonly slot: number;
  readonly token: Token;
}) => string;

/** Receives the result of a call, where a promise would cost too much. One of the two methods is called, once. */
export interface Reply<T> {
  answered(response: T): void;
  failed(error: unknown): void;
}

/** What the sender of an acquire can tell a node in the same process. None of it is sent to a lock server. */
export interface AcquireHints {
  /**
   * Called each time that the acquire loses a race with another node's write.
   *
   * @returns whether to keep trying, however often that happens
   */
  readonly onConflict?: (() => boolean) | undefined;
  /** True if the request has been sent before, so that this call may be fetching its grant. */
  readonly isRepeat?: boolean | undefined;
}

/** What the sender of an `inspect` can tell a node in the same process. */
export interface InspectHints {
  /** True if thousands of such calls can come at once, so that they should share their reads. */
  readonly sharesRead?: boolean | undefined;
}

/** A node in the same process adds who holds the request's first lock, which saves a timeout the two round trips of `inspect`. */
export type LateCancelResponse = ResponseOf<'cancel'> & { readonly holders?: readonly HolderState[] };

/** Answers calls about locks: in this process, or by asking a server. */
export interface LockService {
  readonly guarantees: EngineGuarantees;
  /** Sends a call and returns its response. `CALLS` in `calls.ts` lists all calls. */
  ask<C extends LockCall>(call: C): Promise<ResponseOf<C['method']>>;
  /**
   * Calls `listener` for each event of a session.
   *
   * @param onInterrupted called if events may have been lost, because a connection broke. It must repeat all acquires that still
   *   wait.
   * @returns a function that stops the events.
   */
  listen(session: string, listener: (event: SessionEvent) => void, onInterrupted?: () => void): () => void;
  close(): Promise<void>;
}
