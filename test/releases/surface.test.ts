import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { RELEASES } from './release.ts';
import { nameIn, surfaceOfToday } from './surface.ts';

/** These commands pass all their arguments on to `pawl-lab`. */
const FORWARDED = /^(command|flag) (lab|torture)\b/;

let today: string[];
beforeAll(async () => {
  today = await surfaceOfToday();
}, 180_000);

it('surface.txt lists the public surface (update it with: npm run surface)', async () => {
  await expect(`${today.join('\n')}\n`).toMatchFileSnapshot('surface.txt');
});

it.each(RELEASES)('U1: nothing that %s offered is removed', (release) => {
  const names = new Set(today.map(nameIn));
  const offered = readFileSync(join(release.fixtures, 'surface.txt'), 'utf8').trim().split('\n').map(nameIn);
  expect(offered.length).toBeGreaterThan(500);
  expect([...new Set(offered)].filter((name) => !names.has(name) && !FORWARDED.test(name))).toEqual([]);
});
