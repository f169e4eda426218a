import { describe, expect, it } from 'vitest';
import { OverloadDetector } from '../../src/leases/overload.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { BusyLock } from './busy-lock.ts';

describe('a lock that gets five times the calls that it can serve', () => {
  it('keeps serving callers without maxWaiters, and the log names it', async () => {
    const lock = new BusyLock(8);
    await lock.offer(150, 4, () => ({ waitMs: 1000 }));
    expect(await lock.offer(150, 8, () => ({ waitMs: 1000 }))).toBeGreaterThan(15);
    expect(lock.entries[0]).toMatchObject({ level: 'warn', locks: ['busy'] });
  });

  it('is named in the log even if all calls come from one client, whose grants arrive just in time', async () => {
    const lock = new BusyLock(1);
    await lock.offer(100, 10, () => ({ waitMs: 1000 }));
    expect(lock.entries).toMatchObject([{ locks: ['busy'] }]);
  });

  it('L6: keeps serving callers with maxWaiters, and logs nothing', async () => {
    const lock = new BusyLock(8);
    await lock.offer(150, 4, () => ({ waitMs: 1000, maxWaiters: 5 }));
    expect(await lock.offer(150, 8, () => ({ waitMs: 1000, maxWaiters: 5 }))).toBeGreaterThan(15);
    expect(lock.entries).toEqual([]);
  });
});

it('logs no overload at half the capacity, behind a stuck holder, or after that holder has released the lock', async () => {
  const lock = new BusyLock(2);
  const settings = () => ({ waitMs: 1000 });
  expect(await lock.offer(12, 10, settings)).toBeGreaterThan(0);
  const stuck = await lock.world.settle(lock.clients[0].pawl.acquire('busy'));
  expect(await lock.offer(12, 20, settings)).toBe(0);
  await lock.world.settle(stuck.release());
  expect(await lock.offer(12, 10, settings)).toBeGreaterThan(0);
  expect(lock.entries).toEqual([]);
});

describe('OverloadDetector', () => {
  async function reportsAfter(rounds: number, gapMs: number, namesOf = (_round: number) => ['x']) {
    const [clock, reports] = [new SimulatedClock(), []];
    const detector = new OverloadDetector(clock, (names) =>
      reports.push([names.join(), clock.monotonicMs()]),
    );
    for (let round = 0; round < rounds; round += 1) {
      for (const name of namesOf(round)) detector.grantDiscarded([name].flat(), clock.monotonicMs());
      await clock.advance(gapMs);
    }
    return reports;
  }

  it('C7: reports each lock at most once a minute', async () => {
    const reports = await reportsAfter(200, 500, () => ['x', 'y']);
    expect(reports.map(([name]) => name)).toEqual(['x', 'y', 'x', 'y']);
    expect(reports[2][1] - reports[0][1]).toBe(60_000);
  });

  it('ignores a single burst, rare discards, and discards on different locks', async () => {
    expect(await reportsAfter(100, 10)).toEqual([]);
    expect(await reportsAfter(100, 20_000)).toEqual([]);
    expect(await reportsAfter(100, 1000, (round) => [`x${round}`])).toEqual([]);
  });

  it('names the locks that the discarded lists have in common, in one report', async () => {
    for (const [other, named] of [
      [(round) => `user:${round % 3}`, 'hot'],
      [() => 'config', 'config,hot'],
    ]) {
      const reports = await reportsAfter(30, 1000, (round) => [[other(round), 'hot']]);
      expect(reports.map(([names]) => names)).toEqual([named]);
    }
  });

  it('remembers only the 1,000 latest locks', async () => {
    const withOthers = (count) => (round) => [
      'x',
      ...Array.from({ length: count }, (_, i) => `${round}/${i}`),
    ];
    expect(await reportsAfter(6, 2000, withOthers(999))).toHaveLength(1);
    expect(await reportsAfter(6, 2000, withOthers(1000))).toEqual([]);
  });
});
