/**
 * A contestant is something that the benchmarks measure: Pawl on one engine, or a peer. An engine connects Pawl to a store, such
 * as Postgres. A peer is usually a lock of another project, to compare Pawl with.
 */

import { type OpenPeer, RETRY_MS } from '../packages/lab/src/torture/peers/peer.ts';

/** TTL of all leases and sessions, in ms. All measured servers allow this value. */
export const TTL_MS = 10_000;

/** How a waiter learns that the lock is free, if the lock cannot wait. */
export const ASKED_AGAIN = `cannot; the bench retries every ${RETRY_MS} ms`;

export interface LockClient {
  /** Waits until the lock is granted. @returns a function that releases it. */
  acquire(lock: string): Promise<() => Promise<unknown>>;
  close(): Promise<void>;
}

export interface Contestant {
  readonly name: string;
  readonly kind: 'engine' | 'peer';
  /** How a waiter learns that the lock is free, in words. */
  readonly waits: string;
  /** @param clients how many clients will be connected at the same time. */
  connect(clients: number): Promise<LockClient>;
}

/**
 * A lock of another project, as a contestant. `pawl-lab torture` tests the same locks.
 *
 * @param waits how a waiter learns that the lock is free, in words.
 */
export function peer(name: string, waits: string, ports: readonly number[], open: OpenPeer): Contestant {
  return { name, kind: 'peer', waits, connect: () => open(ports, TTL_MS) };
}

/** A server, and the contestants that are measured on it. */
export interface Stage {
  readonly server: string;
  readonly names: readonly string[];
  /** Whether the server is available on this machine. */
  available(): boolean;
  /**
   * Starts the server.
   *
   * @param onStop is called before the server starts. It gets a function that stops the server.
   */
  start(onStop: (stop: () => Promise<void>) => void): Promise<readonly Contestant[]>;
}
