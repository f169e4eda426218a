import { describe, expect, it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { FAULT_KINDS } from './fault-kinds.ts';
import { MUTATIONS } from './mutations.ts';
import { mutated } from './plant.ts';
import { simulate } from './simulation.ts';

/** How long to simulate, in ms. For a longer run, set `PAWL_SIM_SECONDS=60`. */
const FOR_MS = Number(process.env.PAWL_SIM_SECONDS ?? 6) * 1000;
const STEPS = 300;
/** Longest additional time until every kind of fault has happened, in ms. Slow machines need it. */
const EXTRA_MS = 60_000;

describe('the simulation', () => {
  it(
    'S1–S8, L1, C1, C4, C6, F1, F2: finds no broken promise under any kind of fault',
    async () => {
      const until = performance.now() + FOR_MS;
      let [grants, operations] = [0, 0];
      const missing = new Set<string>([
        ...FAULT_KINDS,
        'lostRelease',
        'askedToFinish',
        'queueFull',
        'lateGrant',
      ]);
      const goesOn = () => performance.now() < until + (missing.size > 0 ? EXTRA_MS : 0);
      for (let seed = SEED; goesOn(); seed += 1) {
        const result = await simulate({ seed, steps: STEPS });
        const again = `npm run sim -- --seed ${seed} --steps ${STEPS}`;
        expect(result.violation, `${again}\n${result.timeline}`).toBeUndefined();
        grants += result.grants;
        operations += result.operations;
        for (const kind of [...result.injected.keys(), ...result.counts.keys()]) missing.delete(kind);
      }
      expect(grants).toBeGreaterThan(0);
      expect(operations).toBeGreaterThan(grants);
      expect([...missing]).toEqual([]);
    },
    FOR_MS + 120_000,
  );

  it('L1, S2: finds no broken promise if one failover loses a grant and the next restores it', async () => {
    expect((await simulate({ seed: 785_141_777, steps: STEPS })).violation).toBeUndefined();
  });

  it('is deterministic for a given seed', async () => {
    const [first, second] = [
      await simulate({ seed: 7, steps: 100 }),
      await simulate({ seed: 7, steps: 100 }),
    ];
    expect(second).toEqual(first);
    expect(await simulate({ seed: 8, steps: 100 })).not.toEqual(first);
  });

  it('has only mutants that still apply to the source', () => {
    for (const mutation of MUTATIONS) expect(mutated(mutation)).not.toContain(mutation.from);
  });
});
