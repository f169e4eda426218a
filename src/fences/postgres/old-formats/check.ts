import {
  accept,
  admit,
  type CheckRequest,
  type CheckStatements,
  readBack,
  waitForLostCommit,
} from '../check.ts';
import { limitIdleTime } from '../procedures.ts';

/**
 * The check for a user who may not update procedures from before revision 2. Those procedures don't report which token
 * they stored, so this reads it back with a `SELECT`.
 *
 * @param canAdmit whether the user can call `admit`, which the first releases lack
 */
export function checkBySelect(request: CheckRequest, canAdmit: boolean): CheckStatements {
  const { claim, idleMs } = request;
  const limit = idleMs === undefined ? [] : [`SELECT ${limitIdleTime(idleMs)}`];
  const admits = canAdmit && claim.minHighest === 0n && idleMs !== undefined;
  return {
    steps: [...waitForLostCommit(request), ...(admits ? [admit(request)] : [...limit, accept(request)])],
    resultQuery: readBack(request, true),
  };
}
