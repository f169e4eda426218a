import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, describe } from 'vitest';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { World } from './world.ts';

/** These test files take long if their clients use a server. */
const LONG = [
  'at-any-moment',
  'catch-up',
  'changing-functions',
  'cron',
  'drain',
  'half-done-ticks',
  'holding-together',
  'job-outages',
  'job-history',
  'job-intervals',
  'job-pauses',
  'job-requests',
  'job-status',
  'job-verbs',
  'jobs',
  'late-ticks',
  'lead',
  'reconciling',
  'schedule-changes',
  'schedules',
];

/** The test files that use `World`. This list must include every folder that has such tests. */
const suites = ['../client/', '../leases/', '../recipes/']
  .map((folder) => new URL(folder, import.meta.url))
  .flatMap((folder) =>
    readdirSync(folder)
      .filter((file) => file.endsWith('.test.ts') && !file.startsWith('over-a-server'))
      .map((file) => ({ name: file.replace('.test.ts', ''), url: new URL(file, folder) })),
  )
  .filter(({ url }) => /\/(world|operator-scene)\.ts'/.test(readFileSync(url, 'utf8')));

/**
 * Runs all tests that use `World` again, but with clients that connect to a server.
 *
 * @param options `long`: whether to run the slow test files or the others
 */
export function testOverAServer({ long }: { readonly long: boolean }): void {
  beforeAll(() => {
    World.node = 'remote';
  });
  // These tests assert warnings that a process emits only once, and only the short project resets them by itself.
  beforeEach(resetWarnings);
  afterAll(() => {
    World.node = 'local';
  });
  for (const { name, url } of suites.filter((suite) => LONG.includes(suite.name) === long)) {
    describe(`over a server: ${name}`, async () => {
      // The query string makes Node load the file again. Otherwise its tests would not run a second time in this process.
      await import(`${url.href}?over-a-server`);
    });
  }
}
