import { expect, it } from 'vitest';
import { warningsOf } from '../../src/server/overview/warnings.ts';

const A = { host: 'a', pid: '1' };

function lost(name, owner, more = {}) {
  const loss = { token: 1n, sinceMs: 0, atMs: 10, by: null, reason: null, refusedAtMs: null };
  return { lock: { name, holders: [] }, troubles: [{ kind: 'lost', owner, ...loss, ...more }] };
}

it('one process has one warning, whatever its other labels; holders without labels have their own', () => {
  const judged = [
    lost('x', { ...A, shard: '1' }),
    lost('y', { ...A, shard: '2' }),
    lost('z', { ...A, pid: '2' }),
    lost('p', {}),
    lost('q', {}),
  ];
  expect(warningsOf(judged).map(({ lock, locks }) => `${lock.name} ${locks}`)).toEqual([
    'x 2',
    'z 1',
    'p 1',
    'q 1',
  ]);
});

it('a refused write speaks for the locks that were lost with it, but not for a later lease', () => {
  const refused = lost('x', A, { refusedAtMs: 20 });
  expect(warningsOf([lost('y', A, { atMs: 11 }), refused])).toMatchObject([{ trouble: { refusedAtMs: 20 } }]);
  const later = lost('y', A, { sinceMs: 30, atMs: 40 });
  expect(warningsOf([refused, later])).toMatchObject([{ trouble: { refusedAtMs: null } }]);
});

it('a warning keeps its id until the holder loses another lock', () => {
  const id = (...judged) => warningsOf(judged)[0].id;
  expect(id(lost('x', A, { refusedAtMs: 20 }))).toBe(id(lost('x', A)));
  expect(id(lost('x', A), lost('y', A, { atMs: 40 }))).not.toBe(id(lost('x', A)));
});
