import { expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { callsOf } from './operator-scene.ts';
import { HOUR, MINUTE, scene } from './schedule-scene.ts';

it("J4: an instance's schedules share their reads while other instances run their jobs", async () => {
  const { world, client, until } = await scene(new World());
  const instances = [client(), client(), client()];
  let runs = 0;
  for (const { faults } of instances) faults.onCall = () => ({ delayMs: 1 });
  for (const { pawl, clock } of instances)
    for (let i = 0; i < 100; i += 1)
      pawl.every(`job-${i}`, HOUR, () => sleep(clock, MINUTE).then(() => runs++), { onCrash: 'repeat' });
  const calls = () => instances.reduce((sum, instance) => sum + callsOf(instance), 0);
  await until(0.9);
  const before = calls();
  await world.advance(0.2 * HOUR);
  expect(runs).toBe(100);
  expect(calls() - before).toBeLessThan(1000);
});

it("sends no write that must fail at a process's first tick", async () => {
  const { client, start, runs, until } = await scene(new World());
  await (await start('repeat')).close();
  const results = [];
  const wrap = (engine) => {
    const commit = engine.commit.bind(engine);
    return Object.assign(engine, {
      isInProcess: false,
      async commit(batch) {
        const outcomes = await commit(batch);
        results.push(...outcomes.map(({ kind }) => kind));
        return outcomes;
      },
    });
  };
  client({ wrap }).pawl.every('job', HOUR, () => runs.push(1), { onCrash: 'repeat', ttlMs: 300_000 });
  await until(1.5);
  expect(runs).toEqual([1]);
  expect(new Set(results)).toEqual(new Set(['committed']));
});
