import { setTimeout as sleep } from 'node:timers/promises';

/** Time between two attempts to get a lock, in ms. It is used for locks that have no queue. */
export const RETRY_MS = 10;

/** A client for a peer. A peer is a lock of another project, without tokens. */
export interface PeerClient {
  /** Waits for the lock. @returns a function that releases it */
  acquire(lock: string): Promise<() => Promise<unknown>>;
  close(): Promise<void>;
}

/**
 * Connects to a peer.
 *
 * @param ports the ports of the peer's servers on this machine
 * @param ttlMs the TTL of all locks, in ms
 */
export type OpenPeer = (ports: readonly number[], ttlMs: number) => Promise<PeerClient>;

/** Calls `attempt` again and again, until it returns a value. */
export async function untilGranted<T>(attempt: () => Promise<T | undefined>): Promise<T> {
  for (;;) {
    const result = await attempt();
    if (result !== undefined) return result;
    await sleep(RETRY_MS);
  }
}
