import { describe, expect, it } from 'vitest';
import { callsOf, hang, operated } from './operator-scene.ts';
import { DAY, dailyAt, fail, HOUR } from './schedule-scene.ts';

const daily = (hour: number, catchUpMs = 7 * DAY) => ({ when: `0 ${hour} * * *`, catchUpMs });

/** A billing job whose run of 03:00 has failed until its instance was closed at 05:00. */
async function halfDone(settings = daily(3)) {
  const all = await operated();
  await all.runUntil(5, 'repeat', { ...settings, work: fail });
  all.runs.length = 0;
  return all;
}

describe('a half-done tick of a job with catchUpMs whose schedule changes', () => {
  it.each([
    ['to an earlier hour', 'repeat', daily(2), [3, 26, 50]],
    ['to a later hour', 'repeat', daily(9), [3, 33]],
    ['together with onCrash', 'skip', daily(4), [3, 28]],
    ['to a period', 'repeat', { when: DAY, catchUpMs: DAY }, [3, 24, 48]],
  ])('J7: is finished under its own time in a change %s', async (_, onCrash, settings, expected) => {
    const { runs, entries, start, until } = await halfDone();
    entries.length = 0;
    await start(onCrash, settings);
    await start(onCrash, settings);
    await until(51);
    expect([runs, entries]).toEqual([expected, []]);
  });

  it('J7: is followed by the days that the job has missed since', async () => {
    const { runs, start, until } = await halfDone();
    await until(54);
    await start('repeat', daily(4));
    expect(runs).toEqual([3, 28, 52]);
  });

  it('J7: is finished if it was the last tick of a schedule that is extended', async () => {
    const all = await operated();
    const when = (after) => (after < all.at(3) ? new Date(all.at(3)) : null);
    await all.runUntil(5, 'repeat', { when, catchUpMs: DAY, work: fail });
    await all.runUntil(29, 'repeat', daily(4));
    expect([...new Set(all.runs)]).toEqual([3, 28]);
    expect(await all.lines()).toEqual(['28 succeeded', '3 succeeded']);
  });

  it('J7: is finished by an instance that was already waiting when the old one died', async () => {
    const { runs, start, until } = await operated();
    const { faults } = await start('repeat', { ...daily(3), work: hang });
    await start('repeat', daily(4));
    await until(3.5);
    faults.unreachable = true;
    await until(29);
    expect(runs).toEqual([3, 3, 28]);
  });

  it('J7: keeps its time if the function of a running schedule changes', async () => {
    const { runs, start, at, until } = await operated();
    let hour = 3;
    const work = (_, clock) => clock.wallMs() < at(8) && fail();
    await start('repeat', { when: (after) => dailyAt(hour)(after), catchUpMs: DAY, work });
    await until(5);
    hour = 4;
    await until(29);
    expect([...new Set(runs)]).toEqual([3, 28]);
  });

  it('J9: waits quietly through a pause (docs/tasks/operate-jobs.md)', async () => {
    const { runs, start, pause, resume, until } = await halfDone();
    await pause();
    const instance = await start('repeat', daily(4));
    await until(6);
    expect([runs, callsOf(instance) < 500]).toEqual([[], true]);
    await resume();
    await until(29);
    expect(runs).toEqual([3, 28]);
  });

  it('J7: stops beyond catchUpMs, and keeps its time once that is raised', async () => {
    const { runs, runUntil, status, until } = await halfDone();
    await until(30);
    await runUntil(31, 'repeat', daily(4, HOUR));
    expect([runs, await status()]).toEqual([[], 'stopped']);
    await runUntil(32, 'repeat', daily(4));
    expect(runs).toEqual([3, 28]);
  });
});
