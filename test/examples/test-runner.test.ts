import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { documentedPrograms } from '../support/servers/server-tools.ts';
import { Application } from './application.ts';

const { devDependencies } = (await import('../../package.json', { with: { type: 'json' } })).default;

describe("the test of jobs, in a user's own Vitest (docs/tasks/testing.md)", () => {
  const app = new Application('test/examples/test-runner');
  const [sample] = documentedPrograms('tasks/testing');
  beforeAll(() => app.run(`npm install --prefer-offline vitest@${devDependencies.vitest}`));

  async function expectToPass(program: string): Promise<void> {
    writeFileSync(join(app.folder, 'jobs.test.ts'), program);
    // The machine may be busy. test/client/fake-timers.test.ts checks that nothing polls between the ticks.
    const { stdout } = await app.run('node_modules/.bin/vitest run --testTimeout 120000');
    expect(stdout).toMatch(/Tests +1 passed/);
  }

  it('J4: runs each tick of a daily and an hourly job for two weeks', () => expectToPass(sample));

  it('J4: runs only the latest tick within a minute after the system time has skipped ahead', () =>
    expectToPass(
      sample
        .replace(
          'await vi.advanceTimersByTimeAsync(14 * 86_400_000);',
          `await vi.advanceTimersByTimeAsync(1000);
          vi.setSystemTime(new Date('2027-07-01T03:30Z'));
          await vi.advanceTimersByTimeAsync(60_000);`,
        )
        .replaceAll(
          /toHaveBeenCalledTimes\(.*\)/g,
          `toHaveBeenCalledExactlyOnceWith(expect.anything(), new Date('2027-07-01T03:00Z'))`,
        ),
    ));
});
