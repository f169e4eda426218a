import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { serve } from '../../src/server/index.ts';
import { haveStore, KINDS, startStore } from '../releases/test-stores.ts';
import { urlOf } from './store-url.ts';

const PERIOD_MS = 1000;

it.for(['a lock server', ...KINDS.filter(haveStore)])(
  'J3–J5: on %s, two instances share a schedule, log a failed run, and catch up after a deployment',
  { timeout: 180_000 },
  async (kind) => {
    await using stack = new AsyncDisposableStack();
    const url =
      kind === 'a lock server'
        ? stack.adopt(await serve({ engine: memoryEngine(), port: 0, log() {} }), (server) => server.close())
            .url
        : urlOf(stack.use(await startStore(kind)));
    const runs = { skip: [], repeat: [] };
    const entries = [];
    async function start() {
      const pawl = stack.use(await connect(url, { log: (entry) => entries.push(entry) }));
      for (const [onCrash, ticks] of Object.entries(runs)) {
        const job = (_lease, tick: Date) => {
          if (ticks.push(tick.getTime()) === 1) throw new Error('The first run fails.');
        };
        pawl.every(onCrash, PERIOD_MS, job, { onCrash });
      }
      return pawl;
    }
    const untilRuns = (count: number) =>
      expect.poll(() => Math.min(runs.skip.length, runs.repeat.length)).toBeGreaterThanOrEqual(count);

    const instances = await Promise.all([start(), start()]);
    await untilRuns(3);
    await Promise.all(instances.map((pawl) => pawl.close()));
    const missedMs = runs.skip.at(-1) + PERIOD_MS;
    await sleep(3 * PERIOD_MS);
    const before = Math.max(runs.skip.length, runs.repeat.length);
    const pawl = await start();
    await untilRuns(before + 1);

    expect(runs.skip).toEqual([...new Set(runs.skip)].sort());
    // Only the run that has failed may run again.
    expect(runs.repeat.slice(1)).toEqual([...new Set(runs.repeat.slice(1))].sort());
    expect(entries.filter(({ event }) => event === 'jobFailed')).toHaveLength(2);
    const missed = `"skip" has missed its ticks from ${new Date(missedMs).toISOString()}`;
    expect(entries.map(({ message }) => message).join()).toContain(missed);
    expect(await Array.fromAsync(pawl.jobs())).toMatchObject([
      { name: 'repeat', overdue: false },
      { name: 'skip', overdue: false },
    ]);
  },
);
