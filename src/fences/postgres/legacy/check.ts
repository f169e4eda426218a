import { admit, type CheckStatements, honour, type Question, readBack, settling } from '../check.ts';
import { limitIdleTime } from '../procedures.ts';

/**
 * The check for an account that cannot update the procedures of an earlier release. Those leave no answer.
 *
 * @param canAdmit whether the account can call `admit`, which the first releases lack
 */
export function checkBySelect(question: Question, canAdmit: boolean): CheckStatements {
  const { claim, idleMs } = question;
  const limit = idleMs === undefined ? [] : [`SELECT ${limitIdleTime(idleMs)}`];
  const admits = canAdmit && claim.floor === 0n && idleMs !== undefined;
  return {
    steps: [...settling(question), ...(admits ? [admit(question)] : [...limit, honour(question)])],
    answer: readBack(question, true),
  };
}
