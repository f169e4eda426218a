import { describe, expect, it } from 'vitest';
import { linkTo, viewAt } from '../../dashboard/address.js';
import {
  ageText,
  authorText,
  countText,
  leftText,
  lockText,
  measuredText,
  nameText,
  ownerText,
  printable,
  processText,
  scopeText,
  shortened,
} from '../../dashboard/text.js';
import { Trouble, troubleIn, troubleText } from '../../dashboard/trouble.js';

const HOSTILE = `<img src=x onerror="document.title='pwned'">`;

describe("the dashboard's URL hash", () => {
  it.each(['a/b?c#d', '%2e', '..', '.', HOSTILE, 'é\u0000', '__proto__', 'a&find=b', 'a+b c'])(
    'round-trips the lock name %j',
    (lock) => {
      const link = linkTo({ lock });
      expect(viewAt(link)).toEqual({ lock, tab: 'locks', find: '', from: 0 });
      expect(link).not.toMatch(/[<>"\s]/);
    },
  );

  it('round-trips the search and the page offset, and falls back to the first page if invalid', () => {
    const view = { lock: undefined, tab: 'jobs', find: 'x & y', from: 50 };
    expect(viewAt(linkTo(view))).toEqual(view);
    for (const hash of ['', '#', '#all', '#from=-1', '#from=x', '#from=1.5', '#lock='])
      expect(viewAt(hash)).toEqual({ lock: undefined, tab: 'locks', find: '', from: 0 });
  });
});

describe("the dashboard's text formatting", () => {
  it('formats an owner on one line, with control and bidirectional characters escaped', () => {
    const owner = { text: 'nightly', pid: '5', job: '\u202egnp\n', host: 'h', traceparent: '00-1-2-01' };
    expect(ownerText(owner)).toBe('h · pid 5 · nightly · job=\\u{202e}gnp\\u{a}');
    expect([ownerText({}), ownerText(null)]).toEqual(new Array(2).fill('an unnamed client'));
    expect(printable('a\u0000\u2066<b>')).toBe('a\\u{0}\\u{2066}<b>');
    expect([shortened('abcd', 4), shortened('abcde', 4), shortened('😀😀😀', 2)]).toEqual([
      'abcd',
      'abc…',
      '😀…',
    ]);
  });

  it('shows invisible characters, except those that shape an emoji or a word', () => {
    for (const code of ['200b', '200d', '2060', 'ad', '3164', '2800', 'feff', 'fe0f', 'e0041'])
      expect(lockText(`a${String.fromCodePoint(Number.parseInt(code, 16))}`)).toBe(`a\\u{${code}}`);
    expect(lockText('a  b')).toBe('a\\u{20} b');
    for (const name of ['👩‍💻', '❤️‍🔥', 'می\u200cروم', 'a b']) expect(lockText(name)).toBe(name);
  });

  it('claims nothing about the locks that it has not read', () => {
    expect(scopeText({ readsAll: true, complete: true })).toBe('');
    expect(scopeText({ readsAll: true, complete: false })).toBe(' among the locks that were read');
  });

  it('gives a holder a short name, and names its process if known', () => {
    const owner = { host: 'worker-3', pid: '7', text: 'nightly' };
    expect([nameText(owner), processText(owner)]).toEqual(['worker-3', 'process 7 on worker-3']);
    expect([nameText({ text: 'nightly' }), processText({ pid: '7' })]).toEqual(['nightly', undefined]);
  });

  it('marks a self-reported name as not verified', () => {
    expect(['ci', 'anybody', 'anybody (says: "ci")', 'ci (says: "a) (says: \\"b")'].map(authorText)).toEqual([
      'ci',
      'Somebody',
      'Somebody who gave the name "ci" (not verified)',
      'ci who gave the name "a) (says: \\"b" (not verified)',
    ]);
  });

  it('formats durations and counts for people', () => {
    expect([null, 0.42, 250, 2500, 300_000].map(measuredText)).toEqual([
      '–',
      '0.4 ms',
      '250 ms',
      '2.5 s',
      '300 s',
    ]);
    const ages = [999, 61_000, 3_660_000, 90_000_000].map(ageText);
    expect(ages).toEqual(['0 s', '1 min 1 s', '1 h 1 min', '1 d 1 h']);
    expect([0, 4230, 12_300, 61_000].map(leftText)).toEqual(['0.0 s', '4.2 s', '12 s', '1 min 1 s']);
    expect([countText(1234), countText(1, 'lock'), countText(2, 'lock')]).toEqual([
      '1,234',
      '1 lock',
      '2 locks',
    ]);
  });

  it('explains each kind of failed request', () => {
    const detail = troubleIn(403, '{"detail":"This token has no right.","code":"PAWL_FORBIDDEN"}');
    expect(troubleText(detail, true)).toMatch(
      /^This token has no right\. To use another access token, sign out/,
    );
    expect(troubleText(new Trouble(401, 'no token came'), false)).toMatch(/Enter an access token/);
    expect(troubleText(new Trouble(401, 'It has expired.'), true)).toContain('It has expired.');
    expect(troubleText(new Trouble(0, ''), true)).toMatch(/cannot be reached/);
    expect(troubleText(troubleIn(503, '<html>bad gateway'), true)).toMatch(/cannot be reached/);
  });
});
