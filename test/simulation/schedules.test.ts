import { expect, it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { simulateSchedules } from './schedules.ts';

const RUNS = Number(process.env.PAWL_SIM_RUNS ?? 24);

it(
  'J3–J5, J7, C8: under random faults, every loses no tick silently, none with catchUpMs, and starts none that is outdated',
  async () => {
    const seen = new Set<string>();
    for (let seed = SEED; seed < SEED + RUNS; seed += 1) {
      const { violation, counts } = await simulateSchedules(seed);
      expect(violation, `npm run sim -- --only schedules --seed ${seed}`).toBeUndefined();
      for (const kind of counts.keys()) seen.add(kind);
    }
    expect([...seen]).toEqual(
      expect.arrayContaining(['completed tick', 'missed tick', 'jobFailed', 'lost', 'downtime']),
    );
  },
  10_000 * RUNS,
);

it('the simulation of schedules is deterministic for a given seed', async () => {
  expect(await simulateSchedules(6)).toEqual(await simulateSchedules(6));
});
