import type { Grant } from './caller.ts';

/*
 * The messages between the processes of a run, one JSON per line. All times are in ms. All processes of the machine share the
 * clock.
 */

export interface ClientSettings {
  readonly name: string;
  /**
   * `node`: a client with its own node on the store. `remote`: a client of the servers. `http`: a program that uses HTTP without
   * Pawl's client.
   */
  readonly kind: 'node' | 'remote' | 'http';
  readonly address: string;
  readonly urls: readonly string[];
  readonly ttlMs: number;
  readonly lockDelayMs: number;
}

/** A message from a client. */
export type Report =
  /** The client has the lock that it keeps for itself, for the first time or again. */
  | { readonly kind: 'kept' }
  | {
      readonly kind: 'granted';
      readonly id: number;
      readonly locks: readonly (Omit<Grant, 'token'> & { readonly token: string })[];
      readonly askedAtMs: number;
      readonly grantedAtMs: number;
    }
  /** When the client last checked that it held the grant `id`. */
  | { readonly kind: 'held'; readonly id: number; readonly untilMs: number }
  | {
      readonly kind: 'breaks';
      readonly name: string;
      readonly slot: number;
      readonly token: string;
      readonly atMs: number;
    }
  | { readonly kind: 'exported'; readonly text: string }
  | { readonly kind: 'orphaned' }
  | { readonly kind: 'error'; readonly code: string }
  /** The client has released everything except the lock that it keeps for itself. */
  | { readonly kind: 'rests' };

/** A command to a client. */
export type Command =
  { readonly do: 'work' | 'rest' | 'close' } | { readonly do: 'resume'; readonly text: string };

/** Errors that are normal while something fails. */
export const EXPECTED = [
  'HELD',
  'NOT_HELD',
  'ACQUIRE_TIMEOUT',
  'ACQUIRE_ABORTED',
  'ENGINE_UNAVAILABLE',
  'OUTCOME_UNKNOWN',
  'SESSION_ENDED',
  'LEASE_LOST',
  'REQUEST_FINISHED',
  'CLOSED',
].map((name) => `PAWL_${name}`);
