import { isWorkerd } from './builtins.ts';

declare const WebSocketPair: new () => readonly [{ readonly readyState: number }];

/**
 * In a Cloudflare Worker, a socket belongs to the request or Durable Object that has opened it, and a driver that uses it from
 * another one waits forever. Call this where you open connections.
 *
 * @returns a function that tells whether its caller can use those connections. Outside a Worker, that is always so.
 */
export function bindToRequest(): () => boolean {
  if (!isWorkerd()) return () => true;
  // A Worker can't ask which request it is serving. But this object does no I/O, and throws for any other, on every compatibility date.
  const socket = new WebSocketPair()[0];
  return () => {
    try {
      return socket.readyState >= 0;
    } catch {
      return false;
    }
  };
}
