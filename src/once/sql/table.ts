import { QUALIFIED_NAME } from '../../database/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { unknownOption } from '../../objects/option-names.ts';
import { withoutQuery } from '../../runtime/query-text.ts';

export const DEFAULT_TABLE = 'pawl_once';
/** A table of revision 2 was created with the column `input_hash`. */
export const REVISION = 2;
/** From this revision on, a table was created with its marker. */
export const MARKED_REVISION = 1;

/** Reads the options of a store. @throws FenceUsageError */
export function tableOf(options: { readonly table?: string }): string {
  const isObject = typeof options === 'object' && options !== null;
  const { table = DEFAULT_TABLE } = isObject ? options : {};
  const problem = isObject
    ? unknownOption(options, { table: 1 })?.advice
    : 'The options of a once store must be an object, such as { table }';
  if (problem !== undefined)
    throw new FenceUsageError(
      String(table),
      `${problem.replace(/\w$/, '$&.')} If this store has run before, its records are in ${table}, so just remove the option. With another table, old operations run again.`,
    );
  if (typeof table === 'string' && QUALIFIED_NAME.test(table)) return table;
  throw new FenceUsageError(
    String(table),
    'The table option of a once store must be a name of letters, digits and "_".',
  );
}

export function missingPrivileges(table: string, message: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    table,
    `This database user may not create or use ${table}, which has the records of once (${withoutQuery(message)}). Run "pawl migrate" as a user that may. ` +
      `Then grant SELECT, INSERT, UPDATE and DELETE on ${table}.`,
    { cause },
  );
}
