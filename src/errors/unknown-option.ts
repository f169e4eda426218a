import { unknownOption } from '../objects/option-names.ts';
import { describeArgument } from './describe.ts';
import { FenceUsageError } from './fence-errors.ts';
import { InvalidArgumentError, PawlError } from './index.ts';
import { invalidArgument } from './invalid-argument.ts';
import { messageOf } from './message-of.ts';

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

/** The type of an option. A number, usually `1`, stands for one whose value the caller checks more closely, as against a range. */
export type OptionType = keyof typeof EXPECTED | number;

/** The type of each option. The compiler checks that none is missing. */
export type OptionTypes<T> = Readonly<Record<keyof T, OptionType>>;

const EXPECTED = {
  boolean: 'true or false',
  number: 'a number',
  string: 'a string',
  function: 'a function',
  object: 'an object',
};

/**
 * Rejects options with unknown names, such as `ttl` instead of `ttlMs`, and values of the wrong type, such as `'true'` from an
 * environment variable. Either would otherwise be ignored. An option that is `undefined` counts as left out.
 *
 * @throws UnknownOptionError; InvalidArgumentError
 */
export function checkOptions<T extends object>(options: T, types: OptionTypes<T>): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw notAnObject(options, Object.keys(types));
  const unknown = unknownOption(options, types);
  if (unknown !== undefined) throw new UnknownOptionError(unknown.name, unknown.advice);
  for (const name in options) {
    const [type, value] = [types[name] as OptionType, options[name]];
    if (typeof type === 'string' && value !== undefined && (typeof value !== type || value === null))
      throw wrongType(name, type, value);
  }
}

function wrongType(name: string, type: keyof typeof EXPECTED, value: unknown): InvalidArgumentError {
  // A number in place of a string may be a password, which doesn't belong in a log.
  if (type === 'string' && typeof value === 'number')
    return invalidArgument(name, `${name} must be a string, but was a number.`);
  return new InvalidArgumentError(name, EXPECTED[type], value);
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
 * @throws FenceUsageError
 */
export function checkFenceOptions<T extends object>(
  resource: string,
  options: T,
  types: OptionTypes<T>,
): void {
  try {
    checkOptions(options, types);
  } catch (error) {
    throw new FenceUsageError(
      typeof resource === 'string' ? resource : 'options',
      messageOf(error).replace(/\w$/, '$&.'),
    );
  }
}
