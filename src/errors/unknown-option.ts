import { unknownOption } from '../objects/option-names.ts';
import { describeArgument } from './describe.ts';
import { FenceUsageError } from './fence-errors.ts';
import { type InvalidArgumentError, PawlError } from './index.ts';
import { invalidArgument } from './invalid-argument.ts';

/** There is no option with this name. The message lists the valid names. */
export class UnknownOptionError extends PawlError {
  static override readonly name: string = 'UnknownOptionError';
  readonly code = 'PAWL_UNKNOWN_OPTION';
  /** The unknown name. */
  readonly parameter: string;

  constructor(parameter: string, message: string) {
    super(message);
    this.parameter = parameter;
  }
}

/**
 * Rejects options with unknown names, such as `ttl` instead of `ttlMs`.
 *
 * @param names an object whose keys are all valid names. The compiler checks that none is missing.
 * @throws UnknownOptionError; InvalidArgumentError if `options` is not an object.
 */
export function checkOptions<T extends object>(options: T, names: Readonly<Record<keyof T, unknown>>): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw notAnObject(options, Object.keys(names));
  const unknown = unknownOption(options, names);
  if (unknown !== undefined) throw new UnknownOptionError(unknown.name, unknown.advice);
}

function notAnObject(options: unknown, names: readonly string[]): InvalidArgumentError {
  const advice =
    typeof options === 'function' && names.includes('requestId')
      ? "This call doesn't take a callback. To run one under a lock, use withLock, or withPermit for a semaphore."
      : `The available options are ${names.join(', ')}.`;
  return invalidArgument(
    'options',
    `options must be an object, but was ${describeArgument(options)}. ${advice}`,
  );
}

/**
 * Like {@link checkOptions}, for a fence or `once`, whose errors name their resource.
 *
 * @param names an object with all valid names as keys. The compiler reports a missing name.
 * @throws FenceUsageError
 */
export function checkFenceOptions<T extends object>(
  resource: string,
  options: T,
  names: Readonly<Record<keyof T, unknown>>,
): void {
  if (typeof options !== 'object' || options === null)
    throw new FenceUsageError(resource, `The options must be an object, but were ${options}.`);
  const unknown = unknownOption(options, names);
  if (unknown !== undefined) throw new FenceUsageError(resource, `${unknown.advice}.`.replace(/\?\.$/, '?'));
}
