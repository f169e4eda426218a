import { fastCommitFunction } from './fast-commit.ts';
import { functionName, functions } from './functions.ts';
import { preconditionFunction } from './precondition.ts';

/**
 * The revision that this release installs. A revision only creates or replaces functions. It locks no table, so running
 * processes don't notice it, and it needs no new grants. The engine also works with every lower revision, because its database
 * user may not be allowed to change functions.
 *
 * 1. Adds the functions `short_commit` and `precondition`.
 * 2. The commit functions make versions keep up with the clock.
 */
export const REVISION = 2;

/** SQL that creates or replaces all functions. */
export function revise(schema: string, format: number): string {
  // A check of the bodies would wait for locks on the tables.
  return `SET LOCAL check_function_bodies = off;
${functions(schema, format)}${preconditionFunction(schema, format)}
${fastCommitFunction(schema, format)}

CREATE OR REPLACE FUNCTION ${functionName(schema, format, 'revision')}() RETURNS int LANGUAGE sql AS 'SELECT ${REVISION}';`;
}
