import { FenceUsageError } from '../errors/fence-errors.ts';

/** @param limit the database's limit, in words */
export function keyTooLong(key: string, limit: string, options?: ErrorOptions): FenceUsageError {
  return new FenceUsageError(
    key,
    `This key of once is too long: it has ${Buffer.byteLength(key)} bytes. ${limit}. Use a shorter key, such as a hash of this one.`,
    options,
  );
}

/** `once` passes this to the `finish` of Pawl's own stores, so that they don't parse what it has just stringified. */
export const IS_JSON = Symbol('is JSON');

/** Checks the arguments of `finish`, which people also call by hand. A wrong result could never be replaced. @throws FenceUsageError */
export function checkResult(key: string, value: unknown, keepMs: unknown, mark?: unknown): void {
  if (keepMs !== undefined && keepMs !== null && !(Number.isSafeInteger(keepMs) && Number(keepMs) > 0))
    throw new FenceUsageError(
      key,
      'keepMs must be a whole number of ms, at least 1, or undefined to keep the result forever.',
    );
  if (mark !== IS_JSON && value !== '' && !isJson(value))
    throw new FenceUsageError(
      key,
      'finish needs the result as JSON, as in JSON.stringify(result), or an empty string for undefined.',
    );
}

function isJson(value: unknown): boolean {
  try {
    return typeof value === 'string' && JSON.parse(value) !== undefined;
  } catch {
    return false;
  }
}

/** @throws FenceUsageError */
export function checkAge(ageMs: number): void {
  if (Number.isSafeInteger(ageMs) && ageMs >= 0) return;
  throw new FenceUsageError(
    'once',
    `The age must be a whole number of ms, at least 0, but was ${String(ageMs)}.`,
  );
}
