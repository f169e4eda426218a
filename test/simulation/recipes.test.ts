import { expect, it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { simulateRecipes } from './recipes/simulation.ts';

const RUNS = 24;

it('H1–H4, G1–G5, R1–R3, J1, J2, F3, C6–C9: the recipes keep their promises under random faults and hostile user code', async () => {
  const seen = new Set<string>();
  for (let seed = SEED; seed < SEED + RUNS; seed += 1) {
    const { violation, counts } = await simulateRecipes(seed);
    expect(violation, `npm run sim -- --only recipes --seed ${seed}`).toBeUndefined();
    for (const kind of counts.keys()) seen.add(kind);
  }
  expect([...seen]).toEqual(expect.arrayContaining(['work', 'promise', 'committed', 'log', 'lost']));
}, 240_000);

it('the recipe simulation is deterministic for a given seed', async () => {
  expect(await simulateRecipes(6)).toEqual(await simulateRecipes(6));
});

it('C8: a read that yields to the real event loop finishes in the recipe simulation', async () => {
  // With this seed, `oncePer` reads the incidents of a lock that is held.
  expect((await simulateRecipes(1256245905)).violation).toBeUndefined();
});
