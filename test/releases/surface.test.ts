import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { changelogNames, NEW_ENTRY } from './changelog.ts';
import { PACKED } from './release.ts';
import { removedNames } from './removed-names.ts';
import { surfaceOfToday } from './surface.ts';

let today: string[];
beforeAll(async () => {
  today = await surfaceOfToday();
}, 180_000);

it('surface.txt lists the public surface (update it with: npm run surface)', async () => {
  await expect(`${today.join('\n')}\n`).toMatchFileSnapshot('surface.txt');
});

it('U1: the changelog names everything that the previous release offered and this one lacks', () => {
  const previous = readFileSync(join(PACKED, 'surface.txt'), 'utf8').trim().split('\n');
  expect(previous.length).toBeGreaterThan(500);
  const missing = removedNames(previous, today).filter(({ name }) => !changelogNames(name));
  const advice = missing.map(({ name, item }) => `\`${name}\`, because "${item}" is gone`);
  expect(advice, `Add these names, in backticks, to ${NEW_ENTRY}`).toEqual([]);
});

it('U1: a removed entry point, export or command needs one name, whatever it contained', () => {
  const kept = ['export pawl Lease: class', 'command run'];
  const removed = {
    'pawl/lab': ['export pawl/lab run: function', 'export pawl/lab Lab.size: number'],
    Old: ['export pawl Old: class', 'export pawl Old.member: number'],
    stream: ['export pawl Lease.stream: function'],
    'pawl lab': ['command lab', 'flag lab --seed: string'],
    '--ttl': ['flag run --ttl: string'],
    PAWL_TTL: ['variable run PAWL_TTL'],
    PAWL_OLD: ['string PAWL_OLD'],
    '/v1/old': ['route GET /v1/old'],
  };
  const names = removedNames([...kept, ...Object.values(removed).flat()], kept).map(({ name }) => name);
  expect(names).toEqual(Object.keys(removed));
});
