/** Watches today's client, to tell a request that its caller is waiting for from one that an earlier attempt has left behind. */
import { LockRequest } from '../../src/leases/requests/request.ts';

const waiting = new Set<string>();

const keyOf = ({ session, request }) => `${session} ${request}`;

/** Changes `LockRequest` for the whole process. */
export function watchWaitingRequests(): void {
  const { dispatch } = LockRequest.prototype;
  LockRequest.prototype.dispatch = function (event) {
    dispatch.call(this, event);
    if (this.isWaiting) waiting.add(keyOf(this.id));
    else waiting.delete(keyOf(this.id));
  };
}

/** A client of the previous release isn't watched, so none of its requests counts as waiting. */
export function isWaiting(id: { session: string; request: string }): boolean {
  return waiting.has(keyOf(id));
}
