import { textValue } from '../../database/postgres.ts';
import type { Claim } from '../bearer.ts';
import { advisoryLockKey, carryToken, EMPTIED, RESULT_SETTING } from './procedures.ts';
import { hasLowest } from './schema.ts';

/** Everything needed to build the SQL for one token check. */
export interface CheckRequest {
  readonly schema: string;
  readonly resource: string;
  readonly claim: Claim;
  /** The idle limit to set for the transaction. */
  readonly idleMs: number | undefined;
  /** Whether the check must first wait for an earlier commit whose response was lost. See {@link waitForLostCommit}. */
  readonly settles: boolean;
}

/** The statements that check a token inside a transaction. */
export interface CheckStatements {
  /** Each is a `CALL` or a `SELECT`. */
  readonly steps: readonly string[];
  /**
   * A `SELECT` that returns the stored token. It's only needed if the steps don't leave that for {@link READ_RESULT}.
   */
  readonly resultQuery?: string;
}

/**
 * Reads the stored token, which the check leaves in a transaction-local setting. The setting is empty once the
 * transaction has ended, so this also catches a client that ran the check without an open transaction, where it would
 * protect nothing.
 */
export const READ_RESULT = `SELECT coalesce(current_setting('${RESULT_SETTING}', true), '') AS state`;

/**
 * Builds the usual check, which is a single `CALL` to `admit`. We use a procedure because Postgres caches the plans of
 * its statements, whereas it would plan a statement from the client every time. `admit` doesn't enforce `maxJump`, so
 * with that option we call `accept` first.
 */
export function checkByCall(request: CheckRequest): CheckStatements {
  const isLimited = request.claim.minHighest > 0n;
  return { steps: [...waitForLostCommit(request), ...(isLimited ? [accept(request)] : []), admit(request)] };
}

/**
 * Returns a statement that waits for all other transactions on the resource, if `settles` is set. A commit whose
 * response was lost may still be running. Transactions with the same token normally share the resource's advisory lock,
 * so a retry could read the data from before that commit. Taking the lock exclusively prevents this.
 */
export function waitForLostCommit({ schema, resource, settles }: CheckRequest): string[] {
  return settles
    ? [`SELECT concat(pg_advisory_xact_lock(${advisoryLockKey(schema, textValue(resource))}))`]
    : [];
}

// `admit` and `accept` pass their numbers as quoted strings, which Postgres converts to the parameter types. A cast or
// a default parameter value would double the cost of the call.
export function admit({ schema, resource, claim, idleMs }: CheckRequest): string {
  return `CALL ${schema}.admit(${textArgument(resource)}, '${claim.token}', ${idleMs === undefined ? 'NULL' : `'${idleMs}'`})`;
}

/**
 * Writes a simple name as a plain literal, which is faster than {@link textValue}. We escape colons, because some
 * libraries would mistake the `:id` in `order:id` for a named parameter.
 */
function textArgument(text: string): string {
  return /^[\w./:-]+$/.test(text) ? `E'${text.replaceAll(':', '\\072')}'` : textValue(text);
}

export function accept({ schema, resource, claim: { token, minHighest } }: CheckRequest): string {
  return `CALL ${schema}.honour(${textValue(resource)}, '${token}'${minHighest === 0n ? '' : `, '${minHighest}'`})`;
}

/**
 * Reads the stored token from the table, for when the call hasn't left it in the setting. That's the case after
 * `accept`, and after the procedures of an older release. Like `admit`, this also adds the token to the list that table
 * guards look at.
 *
 * @param needsTransaction whether to return an empty string if the call's transaction has already ended
 */
export function readBack({ schema, resource, claim }: CheckRequest, needsTransaction: boolean): string {
  const carry = carryToken(schema, 'txid_current_if_assigned()', `'${claim.token}'`, 'resource');
  return `SELECT CASE WHEN ${needsTransaction} AND txid_current_if_assigned() IS NULL THEN '' ELSE
      concat(token, CASE WHEN NOT ${hasLowest(schema)} THEN '${EMPTIED}' END, CASE WHEN NOT guarded THEN left(${carry}, 0) END)
    END AS state FROM ${schema}.token WHERE resource = ${textValue(resource)}`;
}

/**
 * Converts the statements to PL/pgSQL for a `DO` block. A block can't return rows, so it leaves the stored token for
 * {@link READ_RESULT}.
 */
export function inBlock({ steps, resultQuery: response }: CheckStatements): string {
  const noted =
    response === undefined
      ? []
      : [`SELECT set_config('${RESULT_SETTING}', state, true) FROM (${response}) AS answer`];
  return [...steps, ...noted].map((step) => `${step.replace(/^SELECT/, 'PERFORM')};`).join(' ');
}
