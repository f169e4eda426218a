import { describe, expect, it } from 'vitest';
import {
  ContentionError,
  FenceBusyError,
  FencedCommandError,
  FenceError,
  FenceUsageError,
  FenceVersionError,
  InvalidSequencerError,
  InvalidTokenError,
  MissingTokenError,
  StaleTokenError,
  TokenJumpError,
  UnexpectedResponseError,
  WriteUnknownError,
} from '../../src/errors/fence-errors.ts';
import { OnceRunningError, OnceUnfinishedError, OnceUnrecordedError } from '../../src/errors/once-errors.ts';

/** C5: each error, with its code, its outcome, whether a retry can help, and parts of its message. */
const errors: [
  FenceError,
  code: string,
  outcome: string,
  retryable: boolean,
  messageParts: readonly string[],
][] = [
  [
    new StaleTokenError('x', 4n, 7n),
    'PAWL_STALE_TOKEN',
    'definite',
    true,
    [
      'token 4',
      'higher token 7',
      'This transaction or write changed nothing, but your earlier ones are saved',
      'acquire the lock again',
    ],
  ],
  [new MissingTokenError('x'), 'PAWL_MISSING_TOKEN', 'definite', false, ['no token', 'Pass the lease']],
  [
    new InvalidTokenError('x', 'number 5'),
    'PAWL_INVALID_TOKEN',
    'definite',
    false,
    ['number 5', 'from 1 to 2^63 - 1', 'parseToken'],
  ],
  [new FenceUsageError('x', 'of "x": why'), 'PAWL_FENCE_USAGE', 'definite', false, ['why']],
  [
    new TokenJumpError('x', 9n, 2n),
    'PAWL_TOKEN_JUMP',
    'definite',
    false,
    ['token 9', '(2)', 'maxJump', 'signed sequencer'],
  ],
  [new TokenJumpError('x', 9n, undefined), 'PAWL_TOKEN_JUMP', 'definite', false, ['(none)']],
  [
    new InvalidSequencerError('x', 'why'),
    'PAWL_INVALID_SEQUENCER',
    'definite',
    false,
    ['(a signed token): why.'],
  ],
  [new FenceBusyError('x', '"x" is busy'), 'PAWL_FENCE_BUSY', 'definite', true, ['is busy']],
  [
    new FenceVersionError('x', 3, 2),
    'PAWL_FENCE_VERSION',
    'definite',
    false,
    ['format 3', 'up to 2', 'Upgrade'],
  ],
  [
    new FencedCommandError('x', 0, 'SET', 'OOM'),
    'PAWL_FENCED_COMMAND',
    'definite',
    false,
    ['command 0 (SET)', 'OOM', 'nothing was written'],
  ],
  [
    new FencedCommandError('x', 2, 'SET', 'OOM'),
    'PAWL_FENCED_COMMAND',
    'indefinite',
    false,
    ['the 2 commands before it'],
  ],
  [new FencedCommandError('x', 1, 'SET', 'same slot'), 'PAWL_FENCED_COMMAND', 'indefinite', false, ['{tag}']],
  [
    new FencedCommandError('x', 1, 'SET', 'non local key'),
    'PAWL_FENCED_COMMAND',
    'indefinite',
    false,
    ['{tag}'],
  ],
  [new OnceRunningError('x'), 'PAWL_ONCE_RUNNING', 'definite', true, ['another call', 'Try again later']],
  [
    new OnceUnfinishedError('x', 'r7'),
    'PAWL_ONCE_UNFINISHED',
    'definite',
    false,
    ['run r7', 'threw an error', 'store.settle', 'pawl once ls', 'pawl once finish', 'pawl once forget'],
  ],
  [
    new OnceUnrecordedError('x', 5, new Error('why')),
    'PAWL_ONCE_UNRECORDED',
    'indefinite',
    false,
    ['succeeded', 'why. Log error.value', 'docs/reference/once.md#record-a-result-through-a-failover'],
  ],
  [new ContentionError('x', 3), 'PAWL_CONTENTION', 'definite', true, ['3 attempts', 'Try again later']],
  [
    new UnexpectedResponseError('x', 'GET', 500),
    'PAWL_UNEXPECTED_RESPONSE',
    'definite',
    false,
    ['GET', '500'],
  ],
  [
    new UnexpectedResponseError('x', 'PUT', 499),
    'PAWL_UNEXPECTED_RESPONSE',
    'definite',
    false,
    ['PUT', '499'],
  ],
  [new UnexpectedResponseError('x', 'PUT', 500), 'PAWL_UNEXPECTED_RESPONSE', 'indefinite', false, ['500']],
];

describe('C5: a fence error says what happened and what to do', () => {
  it.each(errors.map((each) => [`${each[1]}: ${each[0].message.slice(0, 100)}`, ...each] as const))(
    '%s',
    (_name, error, code, outcome, retryable, messageParts) => {
      expect(error).toMatchObject({ code, outcome, retryable, resource: 'x', name: error.constructor.name });
      expect(error).toBeInstanceOf(FenceError);
      for (const text of ['"x"', ...messageParts]) expect(error.message).toContain(text);
    },
  );

  it("doesn't suggest a hash tag when a Redis error is unrelated to cluster slots", () => {
    expect(new FencedCommandError('x', 1, 'SET', 'OOM').message).not.toContain('{tag}');
  });

  it('exposes its details as properties', () => {
    expect(new StaleTokenError('x', 4n, 7n)).toMatchObject({ token: 4n, highest: 7n });
    expect(new FenceVersionError('x', 3, 2)).toMatchObject({ found: 3, known: 2 });
    expect(new OnceUnfinishedError('x', 'r7').run).toBe('r7');
    const cause = new Error('why');
    expect(new OnceUnrecordedError('x', 5, cause)).toMatchObject({ value: 5, cause });
    expect(new FenceBusyError('x', 'busy', { cause }).cause).toBe(cause);
    expect(new UnexpectedResponseError('x', 'PUT', 500).status).toBe(500);
    expect([new ContentionError('x', 3).attempts, new FencedCommandError('x', 2, 'SET', '').index]).toEqual([
      3, 2,
    ]);
  });
});

it('WriteUnknownError names the code or class of a cause that has no message', () => {
  const refused = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' });
  expect(new WriteUnknownError('x', refused).message).toContain('(ECONNREFUSED)');
  expect(new WriteUnknownError('x', new RangeError()).message).toContain('(RangeError)');
});
