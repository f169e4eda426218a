import type * as fenceErrors from '../errors/fence-errors.ts';
import type * as errors from '../errors/index.ts';
import { isPawlError as isAnyPawlError, type PawlError } from '../errors/index.ts';
import type * as onceErrors from '../errors/once-errors.ts';
import type { UnknownOptionError } from '../errors/unknown-option.ts';

type Classes = typeof errors & typeof fenceErrors & typeof onceErrors;
type Exported = Classes[keyof Classes];
type WithCode<Class> = Class extends (new (...given: never) => infer E extends { code: string }) ? E : never;
type KnownError = WithCode<Exported> | UnknownOptionError;

/**
 * Checks whether `value` is a Pawl error with this code. TypeScript checks that the code exists, and narrows `value` to
 * that error's type.
 */
export function isPawlError<Code extends KnownError['code']>(
  value: unknown,
  code: Code,
): value is Extract<KnownError, { readonly code: Code }>;
/**
 * Checks whether `value` is a Pawl error. Unlike `instanceof`, this also recognizes errors from another copy of the
 * package.
 */
export function isPawlError(value: unknown): value is PawlError;
export function isPawlError(value: unknown, code?: unknown): boolean {
  // If this function is passed to `filter` or `find`, its second argument is an index.
  return isAnyPawlError(value) && (typeof code !== 'string' || value.code === code);
}
