import { holdUpText } from '../../node/queue-outlook.ts';
import type { ResponseOf } from '../../protocol/calls.ts';
import type { LockState } from '../../protocol/service.ts';
import { ownerText, printable, shortDuration } from './text.ts';

/** The part of a queue that the user has asked for. */
export interface QueuePart extends ResponseOf<'waiters'> {
  readonly search: string;
  readonly from: number;
}

/** Describes a lock's waiters: those in `part`, or else the first ones. */
export function* queueLines(state: LockState, part: QueuePart | undefined, nowMs: number): Generator<string> {
  const { search = '', from = 0, found = state.waiting } = part ?? {};
  const waiters = part?.waiters ?? state.waiters.map((waiter, ahead) => ({ ...waiter, ahead }));
  for (const { owner, mode, permits, sinceMs, ahead } of waiters) {
    const facts = [`place ${ahead + 1}`];
    if (sinceMs !== undefined) facts.push(`for ${shortDuration(nowMs - sinceMs)}`);
    if (permits !== undefined) facts.push(`limit ${permits}`);
    if (mode === 'shared') facts.push('shared');
    yield `waiting: ${ownerText(owner)} (${facts.join(', ')})`;
  }
  const next = from + waiters.length;
  if (found > next)
    yield search === ''
      ? `and ${found - next} more waiting; to see them, pass --from ${next} or --search OWNER`
      : `and ${found - next} more that match; to see them, pass --from ${next} too`;
  if (search !== '') yield `matching "${printable(search)}": ${found} of ${state.waiting} waiters`;
  else if (from > 0 && waiters.length === 0) yield `only ${found} waiting`;
  // A server that sends no times sends no limits either, so the explanation would be a guess.
  const holdUp = state.waiters[0]?.sinceMs === undefined ? undefined : holdUpText(state, state.waiters);
  if (holdUp !== undefined) yield holdUp;
}
