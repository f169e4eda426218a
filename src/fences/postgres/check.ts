import type { Claim } from '../bearer.ts';
import { textValue } from './client.ts';
import { ANSWER, carryToken, EMPTIED, queueOf } from './procedures.ts';
import { hasFloor } from './schema.ts';

/** What one check asks of the database. */
export interface Question {
  readonly schema: string;
  readonly resource: string;
  readonly claim: Claim;
  /** The idle limit to set for the transaction. */
  readonly idleMs: number | undefined;
  /** Whether the check waits for a commit that got no answer. */
  readonly settles: boolean;
}

/** The statements of a check in a transaction. */
export interface CheckStatements {
  /** Each is a `CALL` or a `SELECT`. */
  readonly steps: readonly string[];
  /** A `SELECT` of the answer, if the steps do not leave it for {@link READ_ANSWER}. */
  readonly answer?: string;
}

/** The answer is empty once its transaction has ended. So it also shows that the client keeps a transaction open. */
export const READ_ANSWER = `SELECT coalesce(current_setting('${ANSWER}', true), '') AS state`;

/** The usual check is one `CALL`. Postgres keeps the plans of a procedure, but plans a client's statement each time. */
export function checkByCall(question: Question): CheckStatements {
  const isLimited = question.claim.floor > 0n;
  return { steps: [...settling(question), ...(isLimited ? [honour(question)] : []), admit(question)] };
}

/** Waits for all other transactions of the resource, if the question asks for that. */
export function settling({ schema, resource, settles }: Question): string[] {
  return settles ? [`SELECT concat(pg_advisory_xact_lock(${queueOf(schema, textValue(resource))}))`] : [];
}

// The numbers of both calls are quoted strings. A cast or a default value would double their cost.
export function admit({ schema, resource, claim, idleMs }: Question): string {
  return `CALL ${schema}.admit(${textArgument(resource)}, '${claim.token}', ${idleMs === undefined ? 'NULL' : `'${idleMs}'`})`;
}

/** A literal is quicker than {@link textValue}. Libraries would take `:id` for a parameter. */
function textArgument(text: string): string {
  return /^[\w./:-]+$/.test(text) ? `E'${text.replaceAll(':', '\\072')}'` : textValue(text);
}

export function honour({ schema, resource, claim: { token, floor } }: Question): string {
  return `CALL ${schema}.honour(${textValue(resource)}, '${token}'${floor === 0n ? '' : `, '${floor}'`})`;
}

/**
 * Selects the answer from the table, after a call that has left none. It also lists the token for the guards, as `admit` does.
 *
 * @param needsTransaction whether the answer is empty if the transaction of that call has ended
 */
export function readBack({ schema, resource, claim }: Question, needsTransaction: boolean): string {
  const carry = carryToken(schema, 'txid_current_if_assigned()', `'${claim.token}'`, 'resource');
  return `SELECT CASE WHEN ${needsTransaction} AND txid_current_if_assigned() IS NULL THEN '' ELSE
      concat(token, CASE WHEN NOT ${hasFloor(schema)} THEN '${EMPTIED}' END, CASE WHEN NOT guarded THEN left(${carry}, 0) END)
    END AS state FROM ${schema}.token WHERE resource = ${textValue(resource)}`;
}

/** The statements in PL/pgSQL. They leave their answer for {@link READ_ANSWER}. */
export function inBlock({ steps, answer }: CheckStatements): string {
  const noted =
    answer === undefined ? [] : [`SELECT set_config('${ANSWER}', state, true) FROM (${answer}) AS answer`];
  return [...steps, ...noted].map((step) => `${step.replace(/^SELECT/, 'PERFORM')};`).join(' ');
}
