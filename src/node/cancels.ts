import type { AcquireCommand, CancelCommand, KeyedRequest } from '../core/commands.ts';
import type { ResponseOf } from '../protocol/calls.ts';
import type { LateCancelResponse } from '../protocol/service.ts';
import type { Committer } from './committer.ts';
import { holderState } from './inspection.ts';
import type { Listening } from './listening.ts';
import type { WaitingRoom } from './waiting-room.ts';

export interface CancelsOptions {
  readonly inbox: string;
  readonly committer: Committer;
  readonly waitingRoom: WaitingRoom;
  readonly listening: Listening;
  /** Repeats a waiter's acquire, and tells its client if that grants the locks. */
  readonly claim: (waiter: AcquireCommand) => void;
}

/**
 * Cancels the requests of a node's clients.
 *
 * The store hands a single lock to its first waiter, but a list has to claim its locks. So a waiting list is claimed just before
 * its cancel, usually in the same write. The response then shows for a list too whether its turn had come, which is how a client
 * notices an overload, and what lets it use a late grant.
 */
export class Cancels {
  readonly #options: CancelsOptions;

  constructor(options: CancelsOptions) {
    this.#options = options;
  }

  /** Cancels a request whose caller no longer listens for a grant. */
  cancel(
    id: KeyedRequest,
    names: readonly string[],
    how: Pick<CancelCommand, 'unlessMoved' | 'keepGrant' | 'unused'>,
  ): Promise<ResponseOf<'cancel'>> {
    const { inbox, committer, waitingRoom, listening } = this.#options;
    const waiter = waitingRoom.find(id);
    if (isList(waiter)) committer.submit({ ...waiter, claim: true }).catch(() => {});
    waitingRoom.remove(id);
    listening.leaves(id, names);
    return committer.submit({ kind: 'cancel', ...id, names, inbox, ...how });
  }

  /** Cancels a request unless it has its locks. Until it has left the queue, its client still hears of a grant. */
  cancelUnlessGranted(id: KeyedRequest, names: readonly string[]): Promise<LateCancelResponse> {
    const { inbox, committer, waitingRoom, claim } = this.#options;
    const waiter = waitingRoom.find(id);
    if (isList(waiter)) claim(waiter);
    return committer.submit({ kind: 'cancel', ...id, names, inbox, keepGrant: true }, (outcome, version) => {
      if (outcome.was !== 'held' && waiter !== undefined) waitingRoom.removeUnlessAskedAgain(waiter);
      if (outcome.was !== 'waiting') return outcome;
      const holders = committer
        .holdersAfterWrite(names[0] ?? '')
        // The caller can change its error's holders, and must not change the node's cache with them.
        .map((holder) => holderState({ ...holder, owner: { ...holder.owner } }, version));
      return { ...outcome, holders };
    });
  }
}

function isList(waiter: AcquireCommand | undefined): waiter is AcquireCommand {
  return waiter !== undefined && waiter.locks.length > 1;
}
