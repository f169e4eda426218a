import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { thrownText } from '../../src/errors/thrown-text.ts';

const withFields = (message: string, fields: object) => Object.assign(new Error(message), fields);
const refused = (host: string) => withFields(`connect ECONNREFUSED ${host}`, { code: 'ECONNREFUSED' });
const bothRefused = Object.assign(new AggregateError([refused('::1:80'), refused('127.0.0.1:80')]), {
  code: 'ECONNREFUSED',
});
const drizzle = withFields('Failed query: select $1\nparams: ann', {
  query: 'select $1',
  params: ['ann'],
  cause: new Error('gone'),
});
const ownCause = new Error('again');
ownCause.cause = ownCause;
const circular = { id: 7n };
circular.self = circular;
const revoked = Proxy.revocable({}, {});
revoked.revoke();

describe('thrownText', () => {
  it.each([
    ['an error', new RangeError('too far'), 'RangeError: too far'],
    ['an error from another realm', runInNewContext('new Error("no")'), 'Error: no'],
    [
      'a cause',
      new TypeError('fetch failed', { cause: refused('127.0.0.1:80') }),
      'TypeError: fetch failed: connect ECONNREFUSED 127.0.0.1:80',
    ],
    [
      'a host with two addresses',
      new TypeError('fetch failed', { cause: bothRefused }),
      'TypeError: fetch failed: AggregateError: connect ECONNREFUSED ::1:80; connect ECONNREFUSED 127.0.0.1:80',
    ],
    [
      'many members',
      new AggregateError(
        [...'abcde'].map((id) => new Error(`no ${id}`)),
        'All failed.',
      ),
      'AggregateError: All failed: no a; no b; no c; and 2 more',
    ],
    ['a cause that is quoted', new Error('Sync: gone', { cause: new Error('gone') }), 'Error: Sync: gone'],
    ['an error that is its own cause', ownCause, 'Error: again'],
    [
      "an SDK's plain error",
      { name: 'rate_limit', statusCode: 429, message: 'Slow down' },
      'rate_limit 429: Slow down',
    ],
    [
      'such an error as a cause',
      new Error('No mail', { cause: { message: 'Slow down' } }),
      'Error: No mail: Slow down',
    ],
    ['an object as the message', withFields('', { message: { id: 7 } }), 'Error: {"id":7}'],
    ['another object', { errors: [new Error('no')] }, '{"errors":["no"]}'],
    ['an array', [{ id: 7 }], '[{"id":7}]'],
    ['an object without a prototype', Object.create(null), 'a value that cannot be converted to a string'],
    ['a circular object', circular, '{"id":"7","self":"…"}'],
    ['a response', new Response('', { status: 503 }), '503'],
    ['a string', 'no', 'no'],
    ['undefined', undefined, 'undefined'],
    ['a symbol', Symbol('no'), 'Symbol(no)'],
    ['a value that throws', revoked.proxy, 'a value that cannot be converted to a string'],
    ["Drizzle's query", drizzle, 'Error: gone'],
    ["Drizzle's query as a cause", new Error('No signup', { cause: drizzle }), 'Error: No signup: gone'],
    ["Knex's query", withFields("insert into users values ('ann') - gone", { code: '23505' }), 'Error: gone'],
    [
      'a message that looks like a query',
      new Error('insert into a failed - sorry'),
      'Error: insert into a failed - sorry',
    ],
    ['a password in a cause', new Error('No dump', { cause: 'pwd=hunter2' }), 'Error: No dump: pwd=…'],
  ])('describes %s', (...[, thrown, text]) => {
    expect(thrownText(thrown)).toBe(text);
  });

  it('hides a password that the cut would separate from its host', () => {
    expect(thrownText(`${'.'.repeat(480)}redis://app:hunter2hunter2@cache`)).not.toContain('hun');
  });

  it('cuts a long text, without leaving half of a character', () => {
    expect(thrownText('😀'.repeat(100_000))).toBe(`${'😀'.repeat(249)}\ufffd…`);
  });
});
