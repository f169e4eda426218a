import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { OVERTIME_MS } from '../../leases/retries.ts';
import { systemClock, type Timer } from '../../runtime/clock.ts';

/** Node announces each outgoing TCP or Unix socket on this channel. */
const NEW_SOCKETS = 'net.client.socket';
const POLL_MS = 100;
/** After this many ms, a store counts as silent whatever it sends, as it may be repeating that it isn't ready. */
const MAX_CONNECTING_MS = 4000;

/**
 * Calls `onSilent` once the store has sent nothing for {@link OVERTIME_MS}, but not before `minMs` have passed.
 *
 * Connecting takes up to a dozen round trips, for TLS, the login and a look at the store's tables. A fixed limit would either report a
 * distant store as down, or be slow to report one that is. No driver tells us of its progress, so this watches the process's sockets,
 * all of which lead to the store.
 */
export function whenStoreIsSilent(minMs: number, onSilent: () => void): Timer {
  const sockets: Socket[] = [];
  const onSocket = (message: unknown) => void sockets.push((message as { socket: Socket }).socket);
  const fromMs = systemClock.monotonicMs();
  let last = { bytes: 0, atMs: fromMs };
  const poll = () => {
    const nowMs = systemClock.monotonicMs();
    const bytes = sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0);
    if (bytes > last.bytes) last = { bytes, atMs: nowMs };
    const untilMs = Math.max(fromMs + minMs, Math.min(last.atMs + OVERTIME_MS, fromMs + MAX_CONNECTING_MS));
    if (nowMs < untilMs) {
      timer = systemClock.setTimer(Math.min(POLL_MS, untilMs - nowMs), poll);
      return;
    }
    cancel();
    onSilent();
  };
  const cancel = () => {
    timer.cancel();
    unsubscribe(NEW_SOCKETS, onSocket);
  };
  subscribe(NEW_SOCKETS, onSocket);
  let timer = systemClock.setTimer(POLL_MS, poll);
  return { cancel };
}
