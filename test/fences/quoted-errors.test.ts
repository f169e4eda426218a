import { describe, expect, it } from 'vitest';
import { TransactionEndedError, WriteUnknownError } from '../../src/errors/fence-errors.ts';
import { messageOf } from '../../src/errors/message-of.ts';
import { OnceUnrecordedError } from '../../src/errors/once-errors.ts';

/* `test/libraries/error-messages.test.ts` gets these formats from the real libraries. */

const fromDrizzle = (cause?: unknown) =>
  new Error('Failed query: select $1\nparams: ann@example.com', { cause });

describe("the text of another error in Pawl's messages", () => {
  it.each([
    ['Drizzle', fromDrizzle(new Error('gone')), 'gone'],
    ['Drizzle, without a cause', fromDrizzle(), 'a query failed'],
    ['Knex', new Error("update `t` set `n` = n - 1, `to` = 'a - ann@example.com' - gone"), 'gone'],
    ['Knex, with a raw query', new Error("\n  WITH t AS (SELECT 'ann@example.com') TABLE t - gone"), 'gone'],
    [
      'MikroORM',
      new Error('not unique\n - detail: Key (to)=(ann@example.com) already exists.'),
      'not unique',
    ],
    [
      'MikroORM on Knex',
      new Error('update "t" set "to" = \'ann@example.com\' - gone\n - hint: retry'),
      'gone',
    ],
    [
      'mariadb',
      new Error("(SQLState: 08S01) gone\nsql: select ? - parameters:['ann@example.com']"),
      '(SQLState: 08S01) gone',
    ],
  ])('has the reason instead of the query: %s', (_, error, reason) => {
    expect(messageOf(error)).toBe(reason);
  });

  it.each([
    'Update failed - try again',
    'Select a plan - none is chosen',
    'update "acme" failed - HTTP 503',
    'call stripe.charge(17) failed - timeout',
    'update of order 17 failed: could not set status - 409',
    'Config invalid:\n - hint: set FOO',
    'call to billing failed - 502',
    'Failed query: no such user',
  ])("U1: keeps the application's own message: %s", (message) =>
    expect(messageOf(new Error(message))).toBe(message),
  );

  it('handles an error that is its own cause', () => {
    const error = fromDrizzle();
    error.cause = error;
    expect(messageOf(error)).toBe('a query failed');
  });

  it("leaves the parameters out of an error's JSON, and keeps its cause unchanged", () => {
    const cause = fromDrizzle(new Error('terminating connection due to idle-in-transaction timeout'));
    const ended = new TransactionEndedError('a', cause);
    expect(ended.message).toContain('was idle for too long');
    for (const error of [ended, new WriteUnknownError('a', cause), new OnceUnrecordedError('a', 1, cause)]) {
      expect(JSON.stringify(error)).not.toContain('ann@');
      expect(error.cause).toBe(cause);
    }
    expect(cause.message).toContain('ann@');
  });
});
