import { expect, it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { simulateOperations, simulateSchedules } from './schedules.ts';

const RUNS = Number(process.env.PAWL_SIM_RUNS ?? 24);

/** Plays so many histories, and expects that none breaks a promise. @returns the kinds of events that have happened */
async function eventsOf(part: string, simulate: typeof simulateSchedules, runs: number): Promise<string[]> {
  const seen = new Set<string>();
  for (let seed = SEED; seed < SEED + runs; seed += 1) {
    const { violation, counts } = await simulate(seed);
    expect(violation, `npm run sim -- --only ${part} --seed ${seed}`).toBeUndefined();
    for (const kind of counts.keys()) seen.add(kind);
  }
  return [...seen];
}

it(
  'J3–J5, J7, C8: under random faults, every loses no tick silently, none with catchUpMs, and starts none that is outdated',
  async () => {
    expect(await eventsOf('schedules', simulateSchedules, RUNS)).toEqual(
      expect.arrayContaining(['completed tick', 'missed tick', 'jobFailed', 'lost', 'downtime']),
    );
  },
  10_000 * RUNS,
);

it(
  'J7, J9, J10: under random faults and commands, no tick starts in a pause, no request runs twice, and catchUpMs runs each period under one time',
  async () => {
    expect(await eventsOf('operations', simulateOperations, RUNS / 2)).toEqual(
      expect.arrayContaining([
        'pause done',
        'pause failed',
        'extra run',
        'request refused',
        'skip done',
        'reset done',
        'lost',
        'downtime',
      ]),
    );
  },
  10_000 * RUNS,
);

it.each([
  ['schedules', simulateSchedules],
  ['operations', simulateOperations],
])('the simulation of %s is deterministic for a given seed', async (_, simulate) => {
  expect(await simulate(6)).toEqual(await simulate(6));
});
