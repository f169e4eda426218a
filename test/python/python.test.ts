import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { haveProgram } from '../support/servers/server-tools.ts';

const folder = fileURLToPath(new URL('../../clients/python', import.meta.url));

it.skipIf(!haveProgram('python3'))(
  'the tests of the Python client pass',
  async () => {
    const env = { ...process.env, NODE: process.execPath, PYTHONDONTWRITEBYTECODE: '1' };
    const said = await promisify(execFile)('python3', ['-m', 'unittest'], { cwd: folder, env });
    expect(said.stderr).toMatch(/Ran \d{3} tests in/);
  },
  900_000,
);
