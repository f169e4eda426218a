import type { EngineUnavailableError, ErrorOutcome } from '../../errors/index.ts';
import * as failures from '../failures.ts';
import { CODE, codeInWords } from './protocol.ts';

/** After these error codes, ZooKeeper may still run the operation. */
const UNDECIDED: ReadonlySet<number> = new Set([-4, -7, -122]);

/** Advice for the error codes of a ZooKeeper that is running, but doesn't let this client do its work. */
const ADVICE: Readonly<Record<number, string>> = {
  [CODE.noAuth]:
    "A permission is missing. Check the auth option, and that this user may create, read, write and delete below Pawl's path.",
  [CODE.invalidAcl]: 'Check the acl option. An ACL with the scheme "auth" also needs the auth option.',
};

/** Creates the error that callers of the engine get if ZooKeeper fails. */
export function unavailable(why: string, outcome: ErrorOutcome, cause?: unknown): EngineUnavailableError {
  return failures.unavailable('ZooKeeper', why, outcome, cause);
}

/** Creates the error for an error code that Pawl does not handle. */
export function errorForCode(code: number): EngineUnavailableError {
  const outcome = UNDECIDED.has(code) ? 'indefinite' : 'definite';
  return failures.unavailable(
    'ZooKeeper',
    `it responded with ${codeInWords(code)}`,
    outcome,
    undefined,
    ADVICE[code],
  );
}
