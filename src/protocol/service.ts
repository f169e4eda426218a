import type { JobState } from '../core/jobs.ts';
import type { BreakRecord, Mode, Owner } from '../core/records.ts';
import type { EngineGuarantees } from '../engines/engine.ts';
import type { Token } from '../token.ts';
import type { AnswerOf, grant, LockCall } from './calls.ts';
import type { ValueOf } from './kinds.ts';
import type { SessionEvent } from './messages.ts';

/** A granted lock with its token. */
export type GrantedLock = ValueOf<typeof grant>;

/**
 * Signs a grant, so that a resource can check where its token came from. `signSequencer` of `pawl/fences/sequencer` does this.
 */
export type SignGrant = (grant: {
  readonly lock: string;
  readonly mode: Mode;
  readonly slot: number;
  readonly token: Token;
}) => string;

/** A holder of a lock. */
export interface HolderState {
  readonly token: Token;
  readonly slot: number;
  readonly mode: Mode;
  readonly owner: Owner;
  /** When the lock was granted, in ms since 1970, by the clock of the machine that granted it. */
  readonly sinceMs: number;
  /** How long the lease lasts after its last renewal, in ms. */
  readonly ttlMs: number;
  /** Whether this holder was lost. It may still write, so nobody else gets the lock until its lock-delay is over. */
  readonly lockDelay: boolean;
}

/** The state of a lock. An idle lock has no holders and no waiters. */
export interface LockState {
  readonly name: string;
  /** The size of a semaphore; `null` for a lock, and for a name that nobody uses. */
  readonly permits: number | null;
  readonly holders: readonly HolderState[];
  readonly waiting: number;
  /** The first clients in the queue, in order. */
  readonly waiters: readonly { readonly mode: Mode; readonly owner: Owner }[];
  /**
   * The last time that somebody took this lock away from its holder by force. For a semaphore, this is the case with the highest
   * token.
   */
  readonly lastBreak: BreakRecord | null;
  /** For a scheduled job: the last scheduled time (tick) whose work is done, in ms since 1970. */
  readonly doneTickMs?: number | undefined;
  /** For a scheduled job: its run in progress, its last run, and whether it is overdue. */
  readonly job?: JobState | undefined;
}

/** Receives the result of a call, where a promise would cost too much. One of the two methods is called, once. */
export interface Reply<T> {
  answered(answer: T): void;
  failed(error: unknown): void;
}

/** Answers calls about locks: in this process, or by asking a server. */
export interface LockService {
  readonly guarantees: EngineGuarantees;
  /** Sends a call and returns its answer. `CALLS` in `calls.ts` lists all calls. */
  ask<C extends LockCall>(call: C): Promise<AnswerOf<C['method']>>;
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
