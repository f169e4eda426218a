import { RequestFinishedError } from '../../errors/index.ts';
import type { CallOf } from '../../protocol/calls.ts';
import { isGeneratedId, newRequestId } from '../requests/request.ts';
import { onceAnswered } from '../retries.ts';

type Cancel = CallOf<'cancel'>;

/**
 * Chooses the ID under which the store knows an acquire that has a `requestId`, within one session.
 *
 * Usually that is the user's own ID. But a cancel without a response can still arrive at any time, and the store can't tell two
 * attempts with one ID apart. The cancel would then take the retry out of its queue, or release a lock that it is using (S2). So
 * such a retry gets a new ID in the store, while the user keeps seeing their own.
 */
export class RetryIds {
  /** The store's ID for the latest attempt with each user's ID, if the two differ. */
  readonly #storeIds = new Map<string, string>();
  /** The reverse, for earlier attempts too, because a late acquire can bring one back as an orphan. */
  readonly #userIds = new Map<string, string>();
  /** The cancels that may still reach the store, by the store's ID. */
  readonly #unanswered = new Map<string, { count: number; readonly call: Cancel }>();
  /** How each finished request ended, by the store's ID. */
  readonly #finished = new Map<string, string>();
  #hasForgotten = false;

  storeIdOf(userId: string): string {
    return this.#storeIds.get(userId) ?? userId;
  }

  userIdOf(storeId: string): string {
    return this.#userIds.get(storeId) ?? storeId;
  }

  /**
   * Begins an attempt, and returns its ID in the store.
   *
   * @param cancelAgain called if the previous attempt may still be in the store, where it would block this one
   * @throws RequestFinishedError if the store would reject the user's ID, but can't recognize it under a new one
   */
  beginAttempt(userId: string, cancelAgain: (call: Cancel) => void): string {
    const lastId = this.storeIdOf(userId);
    const unanswered = this.#unanswered.get(lastId)?.call;
    if (unanswered === undefined && this.#tracks(lastId)) return lastId;
    const how = this.#finished.get(lastId);
    if (how !== undefined) throw new RequestFinishedError(userId, how);
    const storeId = newRequestId();
    this.#storeIds.set(userId, storeId);
    this.#userIds.set(storeId, userId);
    if (unanswered !== undefined) cancelAgain({ ...unanswered, keepGrant: undefined });
    return storeId;
  }

  /** Remembers a cancel until `response` shows that it can't reach the store any more. */
  noteCancel(call: Cancel, response: Promise<unknown>): void {
    const { request } = call;
    if (!this.#tracks(request)) return;
    const cancels = this.#unanswered.getOrInsert(request, { count: 0, call });
    cancels.count += 1;
    onceAnswered(response, () => {
      cancels.count -= 1;
      if (cancels.count === 0) this.#unanswered.delete(request);
    });
  }

  /** Call this when a request has had its lock, and the store keeps its ID to reject a repetition. */
  noteFinished(storeId: string, how: string): void {
    if (this.#tracks(storeId)) this.#finished.set(storeId, how);
  }

  /** Call this if the store has accepted an ID, which shows that it doesn't remember an earlier request with it. */
  noteAccepted(storeId: string): void {
    this.#finished.delete(storeId);
  }

  /** Frees the memory of a session that takes no more requests. It may live for much longer, if one of its leases does. */
  forget(): void {
    this.#hasForgotten = true;
    this.#unanswered.clear();
    this.#finished.clear();
  }

  /**
   * Whether we know about all cancels of this ID. Generated IDs aren't tracked, because there is no limit to their number. If
   * the user passes one of them as a `requestId`, the attempt therefore gets a new ID.
   */
  #tracks(storeId: string): boolean {
    return !this.#hasForgotten && (!isGeneratedId(storeId) || this.#userIds.has(storeId));
  }
}
