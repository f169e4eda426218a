import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe } from 'vitest';
import { World } from './world.ts';

/** These test files take long if their clients use a server. */
const LONG = [
  'at-any-moment',
  'drain',
  'holding-together',
  'job-outages',
  'job-intervals',
  'jobs',
  'reconciling',
];

const suites = readdirSync(new URL('.', import.meta.url))
  .filter((file) => file.endsWith('.test.ts') && !file.startsWith('over-a-server'))
  .filter((file) => readFileSync(new URL(file, import.meta.url), 'utf8').includes("from './world.ts'"))
  .map((file) => file.replace('.test.ts', ''));

/**
 * Runs all tests that use `World` again, but with clients that connect to a server.
 *
 * @param options `long`: whether to run the slow test files or the others
 */
export function testOverAServer({ long }: { readonly long: boolean }): void {
  beforeAll(() => {
    World.node = 'remote';
  });
  afterAll(() => {
    World.node = 'local';
  });
  for (const suite of suites.filter((name) => LONG.includes(name) === long)) {
    describe(`over a server: ${suite}`, async () => {
      // The query string makes Node load the file again. Otherwise its tests would not run a second time in this process.
      await import(`./${suite}.test.ts?over-a-server`);
    });
  }
}
