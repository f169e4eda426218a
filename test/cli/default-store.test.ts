import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Bench } from './cli.ts';

const bench = new Bench();
const run = (line: string) =>
  bench.runWith({ PAWL_DB: undefined, XDG_STATE_HOME: bench.folder }, ...line.split(' '));

describe('a command without --db or --server', () => {
  it.each([
    'ls',
    'inspect x',
    'top',
    'jobs',
    'job-history x',
    'pause-job x',
    'resume-job x',
    'run-job x',
    'reset-job x',
    'request-finish x',
    'break x --token 1 --reason hangs',
    'token-floor --at-least 5',
  ])('pawl %s exits with 64 if there is no default store, and creates none', async (line) => {
    expect(await run(line)).toMatchObject({
      code: 64,
      stdout: '',
      stderr: expect.stringContaining('Pass --db'),
    });
    expect(existsSync(bench.path('pawl'))).toBe(false);
  });

  it('uses the default store once pawl migrate has created it', async () => {
    for (const line of ['migrate', 'inspect x', 'request-finish x'])
      expect(await run(line)).toMatchObject({ code: 0, stderr: '' });
  });
});
