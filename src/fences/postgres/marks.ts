/**
 * Finds a transaction from another connection, through an advisory lock with a random key that the transaction has taken. Postgres
 * releases that *mark* when the transaction ends, so unlike a process ID, it can't lead to the connection's next user.
 */

import { randomUUID } from 'node:crypto';
import { ON_PRIMARY } from '../../adapters/pgpool.ts';
import type { SqlHandle, SqlStatements, SqlTransaction } from '../../adapters/sql.ts';
import { block } from '../../database/postgres.ts';
import { firstText } from '../../database/sql.ts';
import type { FenceCall } from '../fence-calls.ts';
import type { Interruption } from '../interruption.ts';

/** A Postgres setting that counts the locks of {@link markFenceCall} in this transaction: `xxx` means three. */
const MARKS = 'pawl.marks';
const MAX_ADVISORY_LOCKS = 32;

function keyOf(id: string): string {
  return `hashtextextended('${id}', 0)`;
}

/**
 * PL/pgSQL that marks the transaction of one `lease.fence` call, because Pawl isn't told when that ends. Only the first
 * {@link MAX_ADVISORY_LOCKS} calls in a transaction get a mark, since the server's lock table is small.
 */
export function markFenceCall(id: string): string {
  const marks = `concat(current_setting('${MARKS}', true))`;
  return `IF length(${marks}) < ${MAX_ADVISORY_LOCKS} THEN PERFORM set_config('${MARKS}', concat(${marks}, 'x'), true), pg_advisory_xact_lock(${keyOf(id)}); END IF;`;
}

/** Whether the transaction of this `lease.fence` call is still open. */
export async function isOpen(client: SqlStatements, { id, check }: FenceCall): Promise<boolean> {
  const text = `SELECT concat('ended ', pg_try_advisory_xact_lock_shared(${keyOf(id)})) AS state`;
  return firstText(check.resource, await client.rows(text)) === 'ended f';
}

/**
 * Prepares to cancel this transaction from another connection.
 *
 * @returns in `marking`, a statement that the transaction must send before any that can wait
 */
export function interruptionOf(
  handle: SqlHandle,
  inside: SqlTransaction,
): Interruption & { readonly marking: string } {
  const key = keyOf(randomUUID());
  const holder = `SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND (int8(classid) << 32 | int8(objid)) = ${key}`;
  return {
    // The transaction has not written yet, so Pgpool could otherwise take the lock on a standby.
    marking: `SELECT concat(pg_advisory_xact_lock(${key})) WHERE ${ON_PRIMARY}`,
    // The connection may have switched to another role. Switch back to the one that logged in, because only that role
    // may see and signal its other connections.
    send: (run, isFinal) =>
      run(
        block(`SET LOCAL ROLE NONE; PERFORM pg_${isFinal ? 'terminate' : 'cancel'}_backend(pid) FROM pg_stat_activity
        WHERE pid IN (${holder}) AND xact_start IS NOT NULL AND query NOT ILIKE 'rollback';`),
      ),
    onPool: (use) => use((text) => handle.change(text)),
    sendCancelRequest: inside.sendCancelRequest,
  };
}
