import { describe, expect, it } from 'vitest';
import { operated } from './operator-scene.ts';
import { dailyAt, fail, HOUR } from './schedule-scene.ts';

const settings = { when: dailyAt(3), maxLateMs: HOUR };

describe.each(['skip', 'repeat'])('maxLateMs with %s', (onCrash) => {
  it('J4: lets a tick start late within the limit', async () => {
    const { runs, start, runUntil, until } = await operated();
    await runUntil(2, onCrash, settings);
    await until(3.99);
    await start(onCrash, settings);
    expect(runs).toEqual([3]);
  });

  it('J5: drops a later one, which one instance logs and none runs afterwards', async () => {
    const { runs, start, runUntil, job, history, logged, at, until } = await operated();
    await runUntil(2, onCrash, settings);
    await until(4.01);
    await start(onCrash, settings);
    await start(onCrash, settings);
    expect(logged('jobMissed').match(/drops its tick \S+T03:00.*maxLateMs/g)).toHaveLength(1);
    expect(await job()).toMatchObject({ status: 'failed', nextTickMs: at(27) });
    expect(await history()).toMatchObject([{ outcome: 'dropped', attempts: 0 }]);
    await start(onCrash, { when: settings.when });
    await until(28);
    expect(runs).toEqual([27]);
  });
});

describe('maxLateMs', () => {
  it('J4: ends the retries of a tick, and keeps their error', async () => {
    const { runs, start, history, until } = await operated();
    await start('repeat', { ...settings, work: fail });
    await until(4);
    const attempts = runs.length;
    await until(8);
    const error = expect.stringContaining('provider is down');
    expect([runs.length, await history()]).toMatchObject([
      attempts,
      [{ outcome: 'dropped' }, { outcome: 'failed', attempts, error }],
    ]);
  });

  it("doesn't keep an operator from running a dropped tick", async () => {
    const { runs, start, runUntil, run, status, until } = await operated();
    await runUntil(2, 'skip', settings);
    await until(9);
    await run({}, await start('skip', settings));
    await until(10);
    expect([runs, await status()]).toEqual([[3], 'waiting']);
  });
});
