import { isPawlError, type PawlError } from 'pawl';

/** Never runs. A code narrows an error to its fields, and the form without a code is still a predicate. */
export function recognize(error: unknown, errors: unknown[]): unknown[] {
  const ours: PawlError[] = errors.filter(isPawlError);
  return [
    ours,
    errors.find(isPawlError)?.retryable,
    isPawlError(error, 'PAWL_HELD') && error.holders.length,
    isPawlError(error, 'PAWL_LEASE_LOST') && error.finished,
    isPawlError(error, 'PAWL_STALE_TOKEN') && error.code.length,
    isPawlError(error, 'PAWL_ONCE_RUNNING') && error.retryable,
    isPawlError(error) && error.code === 'PAWL_OF_A_LATER_RELEASE',
    // @ts-expect-error
    isPawlError(error, 'PAWL_CLOSED') && error.holders,
    // @ts-expect-error
    isPawlError(error, 'PAWL_HOLD'),
  ];
}
