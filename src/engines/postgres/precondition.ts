import { functionName } from './functions.ts';

/**
 * SQL that Postgres evaluates once before it calls one of the functions of `functions.ts`. It is true or fails, and has two effects:
 *
 * - On a read-only server, `nextval` fails. So reads too notice a former primary, whose data may be outdated.
 * - The commit waits for the disk even with `synchronous_commit = off`. If one backend crashes, Postgres loses what it has not
 *   flushed, but keeps its start time. So the function `raise` would not notice, and tokens would repeat.
 */
function expression(schema: string): string {
  return `CASE WHEN current_setting('transaction_read_only') = 'on' THEN nextval('${schema}.version') > 0
    WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'local', true) <> '' ELSE true END`;
}

/** SQL that creates the precondition as a function, which is planned only once. STABLE makes Postgres call it before the scan. */
export function preconditionFunction(schema: string, format: number): string {
  return `
CREATE OR REPLACE FUNCTION ${functionName(schema, format, 'precondition')}() RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN ${expression(schema)};
END $$;`;
}

/** The precondition for the WHERE clause of a call. */
export function precondition(schema: string, format: number, revision: number): string {
  return revision >= 1
    ? `${functionName(schema, format, 'precondition')}()`
    : `(SELECT ${expression(schema)})`;
}
