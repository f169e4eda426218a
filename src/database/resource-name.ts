import { FenceUsageError } from '../errors/fence-errors.ts';

/** @throws FenceUsageError unless `resource` is a valid name */
export function checkResource(resource: unknown): asserts resource is string {
  if (typeof resource === 'string' && resource !== '' && resource.isWellFormed()) return;
  throw new FenceUsageError(
    textOf(resource),
    'The name of a fenced resource must be a non-empty string of well-formed Unicode.',
  );
}

/** `String` throws an error for some objects, for example `Object.create(null)`. */
export function textOf(value: unknown): string {
  try {
    return String(value);
  } catch {
    return 'that cannot be printed';
  }
}
