import type { Lease } from '../../../leases/lease.ts';
import { userResult } from '../../../leases/locks.ts';
import { jobError } from '../once-per/once-per.ts';
import type { Plan } from './schedule-settings.ts';

/** Calls the callback of `every`. No caller sees its value, so a failure that it returns is thrown. */
export function callJob({ callback }: Plan, lease: Lease, tickMs: number): Promise<unknown> {
  return userResult(lease, callback(lease, new Date(tickMs)), (failure) => {
    throw jobError(failure);
  });
}
