import { expect, it } from 'vitest';
import { playRandomly } from './random-play.ts';

it('S1–S6, L1–L3, J1: the core keeps its promises through 1,000,000 random commands', async () => {
  expect(await playRandomly(3500)).toBeGreaterThan(1_000_000);
}, 600_000);
