import type { FinishCommand } from '../core/commands.ts';
import { isLockDelay } from '../core/holders.ts';
import type { Engine } from '../engines/engine.ts';
import { isPawlError, type PawlError } from '../errors/index.ts';
import type { CallOf, ResponseOf } from '../protocol/calls.ts';
import { findBlockers } from './blockers.ts';
import type { Committer } from './committer.ts';
import { holdersOf } from './inspection.ts';

const MAX_ATTEMPTS = 3;

/** Finds the holders that the call selects, and asks each of them to finish. */
export async function requestFinish(
  engine: Engine,
  committer: Committer,
  { name, token, slot, waiter }: CallOf<'requestFinish'>,
): Promise<ResponseOf<'requestFinish'>> {
  const { holders, wouldUnblock } =
    waiter === undefined
      ? { holders: await holdersOf(engine, name), wouldUnblock: true }
      : await findBlockers(engine, name, waiter);
  const asks = holders.map(async (holder) => {
    const { session, request, token: holderToken, finishRequested } = holder;
    if (
      isLockDelay(holder) ||
      holderToken === undefined ||
      holderToken !== (token ?? holderToken) ||
      holder.slot !== (slot ?? holder.slot)
    )
      return [];
    // A preempting waiter polls with this call, so don't write again for a holder that was already asked.
    const isAsked =
      (waiter !== undefined && finishRequested === true) ||
      (await submitWithRetries(committer, { kind: 'finish', session, request, name, token: holderToken }));
    return isAsked ? [{ token: holderToken, slot: holder.slot }] : [];
  });
  const asked = (await Promise.all(asks)).flat();
  // A preempting waiter force-releases the holders in the response, so only list them if that would unblock it (F3).
  return { asked: wouldUnblock ? asked : [] };
}

/** Retries here, where the command names one specific grant. If the client retried its call, it could reach the next holder. */
async function submitWithRetries(committer: Committer, command: FinishCommand): Promise<boolean> {
  let indefinite: PawlError | undefined;
  for (let attempts = 1; ; attempts += 1) {
    try {
      return (await committer.submit(command)).kind === 'asked';
    } catch (error) {
      if (!isPawlError(error) || !error.retryable) throw error;
      if (error.outcome === 'indefinite') indefinite = error;
      // An earlier attempt may have committed, even if the last one couldn't connect (C5).
      if (attempts === MAX_ATTEMPTS) throw indefinite ?? error;
    }
  }
}
