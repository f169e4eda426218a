import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { DAY, dailyAt, MINUTE, scene } from './schedule-scene.ts';

describe('a job with catchUpMs that moves from 03:00 to 04:00', () => {
  const [three, four] = [3, 4].map((hour) => ({ when: dailyAt(hour), catchUpMs: 7 * DAY }));

  it("J7: doesn't run a day again if the old schedule has run it since the new one read the record", async () => {
    const { runs, start, until } = await scene(new World());
    const [old, moved] = [await start('repeat', three), await start('repeat', four)];
    // The old instance hangs until the new one has chosen 04:00, and the new one's acquire is slow.
    old.clock.stall();
    await until(3.9);
    moved.faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      moved.faults.onCall = undefined;
      old.clock.resume();
      return { delayMs: 1000 };
    };
    await until(4.5);
    expect(runs).toEqual([3]);
    await old.close();
    await until(29);
    expect(runs).toEqual([3, 28]);
  });

  it.each([
    ['by default', () => ({})],
    ['if the request names it', (at) => ({ tick: at(3) })],
  ])('J7: runs its last tick again under the old time %s', async (_, settingsOf) => {
    const { world, runs, start, at, until } = await scene(new World());
    const old = await start('repeat', three);
    await until(12);
    await old.close();
    const { pawl } = await start('repeat', four);
    await world.settle(pawl.runJob('job', settingsOf(at)));
    await until(29);
    expect(runs).toEqual([3, 3, 28]);
  });
});

it("J9: an instance that stalls after its read doesn't run a tick from a pause that has ended meanwhile", async () => {
  const { world, runs, start, client, until } = await scene(new World());
  const { faults } = await start('skip');
  const { pawl } = client();
  // Through a lock server, the instance would repeat a single read that is slow.
  faults.onCall = (method) => (method === 'read' ? { replyDelayMs: 90 * MINUTE } : undefined);
  await until(1.2);
  faults.onCall = undefined;
  await world.settle(pawl.pauseJob('job', { forMs: 60 * MINUTE }));
  await until(3.5);
  expect(runs).toEqual([3]);
});

it("J9: starts no extra run in a pause that has only ended by the clock of the request's sender", async () => {
  const { world, runs, start, client, until } = await scene(new World());
  const { pawl } = await start('skip', { pollMs: 1000 });
  await until(1.2);
  await world.settle(pawl.pauseJob('job', { forMs: 20_000 }));
  const ahead = client();
  ahead.clock.jumpWall(30_000);
  ahead.pawl.runJob('job').catch(() => {});
  await world.advance(15_000);
  expect(runs).toEqual([1]);
});

describe('a new job whose first tick a pause has skipped', () => {
  /** Pauses a job of 03:00 from 01:00 to 05:00. Its instance stops at this hour. */
  async function pausedAndStoppedAt(hour: number) {
    const all = await scene(new World());
    const { pawl, close } = await all.start('repeat', { when: dailyAt(3) });
    await all.until(1);
    await all.world.settle(pawl.pauseJob('job', { forMs: 240 * MINUTE }));
    await all.until(hour);
    await close();
    await all.until(29);
    return all;
  }

  it.each([2, 6])(
    'J4: runs its second tick late if its instance was down from %i:00 until after that',
    async (hour) => {
      const { runs, start, logged } = await pausedAndStoppedAt(hour);
      await start('repeat', { when: dailyAt(3) });
      expect([runs, logged('jobFailed')]).toEqual([[27], '']);
      expect(logged('jobMissed')).not.toContain('has changed');
    },
  );

  it('J4: waits for its next tick if it comes back with another schedule', async () => {
    const { runs, start, until } = await pausedAndStoppedAt(6);
    await start('repeat', { when: dailyAt(4) });
    await until(53);
    expect(runs).toEqual([52]);
  });
});
