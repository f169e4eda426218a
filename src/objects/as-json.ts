import { isError } from '../runtime/builtins.ts';
import { withoutQuery } from '../runtime/query-text.ts';

/*
 * Tokens are bigints, and `JSON.stringify` throws an error for a bigint. So every object with a token has a method `toJSON`,
 * which writes the token as a decimal string.
 */

/**
 * Adds a hidden `toJSON` to a record and to the records in it, so that `JSON.stringify` can write their tokens.
 *
 * @returns the same record.
 */
export function loggable<T>(record: T): T {
  if (typeof record !== 'object' || record === null || isError(record)) return record;
  const values = Object.values(record);
  values.forEach(loggable);
  if (values.some((value) => typeof value === 'bigint'))
    Object.defineProperty(record, 'toJSON', { value: fieldsAsJson, configurable: true });
  return record;
}

function fieldsAsJson(this: object): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(this).map(([field, value]) => [field, typeof value === 'bigint' ? String(value) : value]),
  );
}

/**
 * An error as plain data: its message, and the fields that are not objects. Objects are left out, because they may not fit into
 * JSON.
 */
export function errorAsJson(error: Error): Record<string, unknown> {
  const fields = Object.entries(fieldsAsJson.call(error)).filter(([, value]) => typeof value !== 'object');
  const { name, message, cause } = error;
  return {
    name,
    message,
    ...Object.fromEntries(fields),
    ...(isError(cause) ? { cause: causeText(cause) } : {}),
  };
}

function causeText(cause: Error): string {
  const message = String(cause.message);
  return String(cause).replace(message, () => withoutQuery(message, cause.cause));
}
