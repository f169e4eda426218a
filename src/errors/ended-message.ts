import { messageOf } from './message-of.ts';

const IDLE_REMEDY =
  'raise ttlMs, or read in one fenced transaction, make the slow call, and write in a second one.';

/**
 * The message of `TransactionEndedError`. A database doesn't always say why it has ended a transaction, so the advice is only as
 * certain as `cause` is.
 *
 * @param guess what to say if `cause` gives no reason, for a database that doesn't end idle transactions
 */
export function endedMessage(resource: string, cause: unknown, guess?: string): string {
  const reason = messageOf(cause);
  return (
    `The transaction on "${resource}" ended before its commit, so it was rolled back (${reason}). ` +
    'Earlier transactions are saved, and so are writes that bypassed tx or that a procedure committed. ' +
    `To retry, acquire the lock again.${adviceFor(reason, guess)}`
  );
}

function adviceFor(reason: string, guess: string | undefined): string {
  if (/administrator|shut(ting )?down|crash|ECONNREFUSED|failover/i.test(reason)) return '';
  if (/write ?conflict/i.test(reason))
    return ' Another writer changed the same document. To avoid that, let all of its writers take the same lock.';
  if (guess !== undefined) return ` ${guess}`;
  return /idle|inactivity/i.test(reason)
    ? ` The transaction was idle for too long, so ${IDLE_REMEDY}`
    : ` Either the database was interrupted, or it ended the transaction for being idle too long. If your callback waits for something slow, ${IDLE_REMEDY}`;
}
