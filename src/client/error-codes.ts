import type * as errors from '../errors/index.ts';
import { isPawlError as isAnyPawlError, type PawlError } from '../errors/index.ts';
import type { UnknownOptionError } from '../errors/unknown-option.ts';
import type * as fenceErrors from '../fences/errors.ts';

type Exported = (typeof errors)[keyof typeof errors] | (typeof fenceErrors)[keyof typeof fenceErrors];
type WithCode<Class> = Class extends (new (...given: never) => infer E extends { code: string }) ? E : never;
type KnownError = WithCode<Exported> | UnknownOptionError;

/** Whether `value` is an error of Pawl with this code. The compiler checks the code, and then knows the fields of that error. */
export function isPawlError<Code extends KnownError['code']>(
  value: unknown,
  code: Code,
): value is Extract<KnownError, { readonly code: Code }>;
/** Whether `value` is an error of Pawl. This also works if another copy of the package has thrown the error. */
export function isPawlError(value: unknown): value is PawlError;
export function isPawlError(value: unknown, code?: unknown): boolean {
  // `filter` and `find` pass an index.
  return isAnyPawlError(value) && (typeof code !== 'string' || value.code === code);
}
