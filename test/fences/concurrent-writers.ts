import * as fc from 'fast-check';

/** The steps of 2 to 5 writers. Each writer has 1 to 6 steps. */
export function writersOf<Step>(step: fc.Arbitrary<Step>): fc.Arbitrary<Step[][]> {
  return fc.array(fc.array(step, { minLength: 1, maxLength: 6 }), { minLength: 2, maxLength: 5 });
}

/** Runs all writers at the same time. Each writer takes its own steps in order. */
export async function runConcurrently<Step>(
  writers: Step[][],
  take: (step: Step) => Promise<void>,
): Promise<void> {
  await Promise.all(
    writers.map(async (steps) => {
      for (const step of steps) await take(step);
    }),
  );
}

export function ascending<T extends bigint | number>(tokens: readonly T[]): T[] {
  return tokens.toSorted((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
