import { expect } from 'vitest';

/**
 * Calls `read`. If it throws, the error must belong to the class `refusal`.
 *
 * @returns the result of `read`, or `undefined` after an error
 */
export function readOr<T>(refusal: new (...args: never[]) => Error, read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    expect(error).toBeInstanceOf(refusal);
    return undefined;
  }
}
