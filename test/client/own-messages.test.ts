import { expect, it } from 'vitest';
import { FenceUsageError, StaleTokenError } from '../../src/fences/index.ts';
import { EngineUnavailableError, PawlError } from '../../src/index.ts';

const message = 'The job "a" has failed:\n\tthe disk is full';

it("U1: keeps the line breaks of a message that the application's own code has written", () => {
  class OwnError extends PawlError {}
  const errors = [
    new OwnError(message),
    new EngineUnavailableError(message, 'definite'),
    new FenceUsageError('a', message),
  ];
  expect(errors.map((error) => error.message)).toEqual([message, message, message]);
});

it("C7: escapes control characters of a resource's name in a fence's message", () => {
  expect(new StaleTokenError('a\nb', 1n, 2n)).toMatchObject({
    message: expect.stringContaining('"a\\u{a}b"'),
    resource: 'a\nb',
  });
});
