import type { Engine } from './engine.ts';

/** What an engine tells its node about batching, beyond the public interface. Only the Postgres engine needs this. */
export interface CommitHints extends Engine {
  /** Set if a write is much cheaper when it only grants free locks, or only releases them, and has at most this many. */
  readonly maxOfOneKind?: number;
  /**
   * How many connections are open for commits, if each commit needs its own. A small batch is not worth opening another one,
   * which can also hang while the open ones work (C10).
   */
  readonly openConnections?: number;
}
