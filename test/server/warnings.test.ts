import { expect, it } from 'vitest';
import { SignsOfLife } from '../../src/server/overview/signs-of-life.ts';
import { jobWarningId, warningsOf as joined } from '../../src/server/overview/warnings.ts';

const A = { host: 'a', pid: '1' };
const warningsOf = (judged, isKnown = () => false) => joined(judged, isKnown);

function lost(name, owner, more = {}) {
  const loss = { token: 1n, sinceMs: 0, atMs: 10, by: null, reason: null, refusedAtMs: null };
  return { lock: { name, holders: [] }, troubles: [{ kind: 'lost', owner, ...loss, ...more }] };
}

it('gives the next long wait on a lock a new id, so that dismissing one hides no other', () => {
  const idOf = (trouble) => warningsOf([{ lock: { name: 'x', holders: [] }, troubles: [trouble] }])[0].id;
  const queue = (waiting, sinceMs) => idOf({ kind: 'queue', waiting, sinceMs });
  expect(queue(2, 1000)).toBe(queue(1, 1000));
  expect(queue(1, 500_000)).not.toBe(queue(1, 1000));
  // A long queue that moves stays dismissed for a while.
  expect(queue(200, 3000)).toBe(queue(200, 1000));
  expect(queue(200, 3_600_000)).not.toBe(queue(200, 1000));
  expect(idOf({ kind: 'behind', highest: 9n })).not.toBe(idOf({ kind: 'behind', highest: 5n }));
});

it('groups lost leases into one warning per process, but keeps holders without labels separate', () => {
  const judged = [
    lost('x', { ...A, shard: '1' }),
    lost('y', { ...A, shard: '2' }),
    lost('z', { ...A, pid: '2' }, { atMs: -60_000 }),
    lost('p', {}),
    lost('q', {}),
  ];
  expect(warningsOf(judged).map(({ lock, locks }) => `${lock.name} ${locks}`)).toEqual([
    'x 2',
    'p 1',
    'q 1',
    'z 1',
  ]);
});

it('a warning about lost locks shows a rejected write, unless the holder has since lost a newer lease', () => {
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

it('a warning keeps its id when a node records the loss', () => {
  expect(warningsOf([lost('x', A, { atMs: 9000 })])[0].id).toBe(warningsOf([lost('x', A)])[0].id);
});

it.for([null, 1000])("a job's warning keeps its id for the retries of a tick, with everyMs %s", (everyMs) => {
  const id = (tickMs, startMs) => jobWarningId({ name: 'x', everyMs, lastRun: { tickMs, startMs } });
  expect(id(everyMs ? 5100 : 5000, 5100)).toBe(id(5000, 5000));
  expect(id(6000, 6000)).not.toBe(id(5000, 5000));
});

it('groups an outage into one warning, which lists only the processes not seen since', () => {
  const judged = ['1', '2', '3'].map((pid) => lost(`x${pid}`, { ...A, pid }, { atMs: pid * 1000 }));
  expect(warningsOf(judged, ({ owner }) => owner.pid !== '2')).toMatchObject([
    { lock: { name: 'x2' }, locks: 3, processes: 3, unheard: ['a · pid 2'] },
  ]);
  const noticedLater = lost('y', { ...A, pid: '4' }, { atMs: 300_000 });
  expect(warningsOf([...judged, noticedLater], () => true)).toMatchObject([{ processes: 4, unheard: [] }]);
});

it('assumes that a process knows it lost a lease once it has renewed another, but not after a mere grant', () => {
  const [loss] = lost('x', A, { atMs: 5000 }).troubles;
  const isKnown = (holder, trouble = loss) => {
    const signs = new SignsOfLife();
    const holders = [{ owner: A, sinceMs: 0, ttlMs: 10_000, leftMs: null, lockDelay: false, ...holder }];
    for (const locks of [[{ holders }], []]) signs.note({ locks, losses: [trouble], jobs: [] }, 6000);
    return signs.isKnown(trouble);
  };
  expect([{ ttlMs: 1000 }, { leftMs: 9500 }].map((each) => isKnown(each))).toEqual([true, true]);
  const noSigns = [
    {},
    { leftMs: 8000 },
    { sinceMs: 5500, leftMs: 8000 },
    { leftMs: 9500, lockDelay: true },
    { leftMs: 9500, owner: { ...A, pid: '2' } },
  ];
  expect(noSigns.filter((each) => isKnown(each))).toEqual([]);
  expect(isKnown({ leftMs: 9500 }, { ...loss, by: 'ops' })).toBe(false);
});
