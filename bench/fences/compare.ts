import { quantiles } from '../measure.ts';

/** How long the same write takes, with and without a fence. */
export interface Comparison {
  readonly plainMs: number;
  readonly fencedMs: number;
}

/** Measures both writes alternately, so that other load on the machine affects both. */
export async function compare(
  plain: () => Promise<unknown>,
  fenced: () => Promise<unknown>,
  rounds: number,
): Promise<Comparison> {
  const times = { plain: [] as number[], fenced: [] as number[] };
  for (let round = 0; round < rounds * 1.1; round += 1) {
    const order = round % 2 === 0 ? (['plain', 'fenced'] as const) : (['fenced', 'plain'] as const);
    for (const which of order) {
      const startedAt = performance.now();
      await (which === 'plain' ? plain : fenced)();
      if (round > rounds * 0.1) times[which].push(performance.now() - startedAt);
    }
  }
  return { plainMs: quantiles(times.plain).p50Ms, fencedMs: quantiles(times.fenced).p50Ms };
}

export function report(what: string, { plainMs, fencedMs }: Comparison, goal?: number): void {
  const ratio = fencedMs / plainMs;
  const verdict = goal === undefined ? '' : `   goal <= ${goal}: ${ratio <= goal ? 'reached' : 'missed'}`;
  console.log(
    `${what.padEnd(34)} ${plainMs.toFixed(3)} ms without, ${fencedMs.toFixed(3)} ms with: ${ratio.toFixed(2)}${verdict}`,
  );
}
