import { expect, it } from 'vitest';
import { SEED } from '../seed.ts';
import { simulateSpread } from './spread.ts';

/** For a longer run, set `PAWL_SIM_GROUPS=1000`. */
const RUNS = Number(process.env.PAWL_SIM_GROUPS ?? 16);

it(
  'S1, S2, S8, L1: each shard of spread has one owner, and the shares become even, whatever goes wrong',
  async () => {
    for (let seed = SEED; seed < SEED + RUNS; seed += 1)
      expect(await simulateSpread(seed), `PAWL_SEED=${seed}`).toBeUndefined();
  },
  60_000 + RUNS * 2000,
);
