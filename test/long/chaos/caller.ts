import type { Mode } from '../../../src/core/records.ts';

/** The options of an acquire. Several names mean several locks at once. */
export interface Ask {
  readonly names: readonly string[];
  readonly mode: Mode;
  /** For a semaphore, its number of permits. `null` for a lock. */
  readonly permits: number | null;
  /** How long to wait for the lock, in ms. `undefined` for no limit. */
  readonly waitMs: number | undefined;
  readonly requestId: string | undefined;
  readonly lockDelayMs: number;
  readonly barging: boolean;
  readonly signal: AbortSignal;
  /** Shown to others together with the lock. */
  readonly owner: Readonly<Record<string, string>>;
}

export interface Grant {
  readonly name: string;
  readonly mode: Mode;
  readonly slot: number;
  readonly token: bigint;
}

/** One or several locks that the client holds. */
export interface Held {
  readonly grants: readonly Grant[];
  /** Throws if the client knows that the lease has ended. */
  assertHeld(): void;
  release(): Promise<void>;
  /** Exports the lease as a text, with which another client can resume it. */
  export?(): Promise<string>;
}

/**
 * A client of one of three kinds. It has its own node, or it is connected to a server, or it uses plain HTTP. Its errors have a
 * `code`.
 */
export interface Caller {
  acquire(ask: Ask): Promise<Held>;
  resume?(exported: string): Promise<Held>;
  holders(name: string): Promise<readonly { readonly token: bigint; readonly slot: number }[]>;
  breakLock(name: string, token: bigint, slot: number): Promise<void>;
  close(): Promise<void>;
}
