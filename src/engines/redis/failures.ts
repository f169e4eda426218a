import { EngineUnavailableError } from '../../errors.ts';
import { messageOf, unavailable } from '../failures.ts';

/** If Redis answers with one of these errors, the script has certainly not run. */
const NOT_RUN =
  /^(LOADING|READONLY|MASTERDOWN|CLUSTERDOWN|NOAUTH|NOPERM|OOM|MISCONF|BUSY|MOVED|CROSSSLOT|DENIED)\b/;

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): EngineUnavailableError {
  if (error instanceof EngineUnavailableError) return error;
  const said = messageOf(error);
  return unavailable('Redis', said, NOT_RUN.test(said) ? 'definite' : 'indefinite', error);
}
