import { expect, it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { simulateLosses } from './losses.ts';

const RUNS = Number(process.env.PAWL_SIM_RUNS ?? 24);

it(
  'S2, L1: under random faults, a store that is flushed, restarts or fails over has one holder at a time, and grants locks again',
  async () => {
    const seen = new Set<string>();
    for (let seed = SEED; seed < SEED + RUNS; seed += 1) {
      const { violation, counts } = await simulateLosses(seed);
      expect(violation, `npm run sim -- --only losses --seed ${seed}`).toBeUndefined();
      for (const kind of counts.keys()) seen.add(kind);
    }
    expect([...seen]).toEqual(
      expect.arrayContaining(['flush', 'empty restart', 'restart from a snapshot', 'failover', 'lost']),
    );
  },
  10_000 * RUNS,
);
