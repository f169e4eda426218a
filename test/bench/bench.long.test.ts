import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const MAIN = fileURLToPath(new URL('../../bench/main.ts', import.meta.url));

// The timeout allows for sharing two cores with other heavy test files.
it('every benchmark runs and prints numbers, including with the previous release', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, '--quick', '--previous']);
  expect(stdout).toMatch(/^pawl run x -- true, 1 at once\n.*\n +Pawl +\d/m);
  expect(stdout).not.toMatch(/NaN|∞/);
}, 2_400_000);
