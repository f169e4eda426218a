import type { Query } from './connection.ts';
import { functionName } from './functions.ts';
import { preconditionFunction } from './precondition.ts';
import { shortCommitFunction } from './short-commit.ts';

/**
 * Additions to the current format that older code can ignore. Step n changes revision n into revision n + 1. Never change a
 * published step.
 *
 * A step only creates functions. It locks no table, so processes that use the store do not notice it. It needs no new grants. The
 * engine also works without any step, because its account may lack the right to create functions.
 */
const STEPS: readonly ((schema: string, format: number) => string)[] = [
  (schema, format) => preconditionFunction(schema, format) + shortCommitFunction(schema, format),
];

/** The revision that this version of Pawl makes. */
export const REVISION = STEPS.length;

/** The revision of the store. 0 if it has none, or if this account may not call functions that are newer than its grants. */
export async function revisionOf(query: Query, schema: string, format: number): Promise<number> {
  const call = `${functionName(schema, format, 'revision')}()`;
  const usable = await query(`SELECT WHERE has_function_privilege(to_regprocedure($1), 'EXECUTE')`, [call]);
  if (usable.length === 0) return 0;
  const [{ revision }] = (await query(`SELECT ${call}::text AS revision`)) as [{ revision: string }];
  return Number(revision);
}

/** SQL that raises the revision from `found` to {@link REVISION}. */
export function revise(schema: string, format: number, found: number): string {
  return `${STEPS.slice(found)
    .map((step) => step(schema, format))
    .join('\n')}
CREATE OR REPLACE FUNCTION ${functionName(schema, format, 'revision')}() RETURNS int LANGUAGE sql AS 'SELECT ${REVISION}';`;
}
