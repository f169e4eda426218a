import { unfinishedWork } from '../objects/unfinished-work.ts';
import { invalidArgument } from './invalid-argument.ts';

/**
 * Checks that a lock's callback has finished its work, which would otherwise run without the lock, or never.
 *
 * @throws InvalidArgumentError, whose outcome is indefinite, because the callback has run and its work may have started
 */
export function checkFinished(result: unknown): void {
  const unfinished = unfinishedWork(result);
  if (unfinished === undefined) return;
  const message = `Your callback has returned ${unfinished}. If it doesn't need the lock, return it inside an object.`;
  throw Object.assign(invalidArgument('callback', message), { outcome: 'indefinite' });
}
