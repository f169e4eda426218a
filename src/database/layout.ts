import { FenceUsageError, FenceVersionError } from '../errors/fence-errors.ts';

/* The fences for Redis, MongoDB, DynamoDB and S3 store the version of their data layout as the string `FORMAT.REVISION`. */

export const FORMAT = 1;

/** The layout that this version writes. */
export const LAYOUT = `${FORMAT}.1`;

/**
 * Checks a stored layout. A higher revision is accepted.
 *
 * @param where names the place of the stored value, for the error.
 * @throws FenceVersionError; FenceUsageError if the value is no layout
 */
export function checkLayout(resource: string, found: unknown, where: string): void {
  const format = typeof found === 'string' ? /^(\d+)\.\d+$/.exec(found)?.[1] : undefined;
  if (format === undefined) throw unreadableState(resource, where, 'layout number');
  if (Number(format) > FORMAT) throw new FenceVersionError(resource, Number(format), FORMAT);
}

export function unreadableState(resource: string, where: string, expected = 'token'): FenceUsageError {
  return new FenceUsageError(
    resource,
    `${where} has no ${expected}, so another program wrote it. Nothing was written. Correct it, or stop all writers and configure their fence to store its tokens elsewhere.`,
  );
}
