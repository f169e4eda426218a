/** What one of the two processes of `pawl demo` has to do. */
export interface Task {
  readonly locks: string;
  readonly ledger: string;
  readonly ttlMs: number;
  readonly adds: number;
  readonly fenced: boolean;
  /** The process checks its lease, waits until this file exists, and only then writes. `undefined` for no wait. */
  readonly gate?: string | undefined;
}

/** What a process of `pawl demo` reports to its parent. Tokens are decimal strings. */
export type Report =
  | { readonly kind: 'read'; readonly token: string; readonly balance: number }
  /** The process has checked that it still holds the lock, and writes next. */
  | { readonly kind: 'checked'; readonly token: string }
  | { readonly kind: 'wrote'; readonly token: string; readonly balance: number }
  /** After its write, the process learned that its lease had ended before. */
  | { readonly kind: 'lost'; readonly token: string }
  | { readonly kind: 'refused'; readonly token: string; readonly highest: string };
