import { writeFileSync } from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { parseCommand } from '../../src/cli/arguments/parse.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
afterEach(() => {
  vi.unstubAllEnvs();
});

describe('a duration without a unit', () => {
  it.each([
    ['run', 'ttl', ['x', '--ttl', '5000', '--', 'true']],
    ['run', 'wait', ['x', '-w', '5000', '--', 'true']],
    ['top', 'every', ['--every=5000']],
    ['token', 'expires-in', ['ci', '--expires-in', '5000']],
    ['advise', 'for', ['--for', '5000']],
  ])('is rejected, with examples of units: pawl %s --%s', (command, option, args) => {
    expect(() => parseCommand(command, args)).toThrow(
      `--${option} must be a time with its unit, such as 500ms`,
    );
  });
});

describe('an empty environment variable', () => {
  const parse = (env, [command, ...args]) => {
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    return parseCommand(command, args).options;
  };

  it.each([
    [{ PAWL_SERVER: '', PAWL_DB: 'a.db' }, ['ls']],
    [{ PAWL_DB: '', PAWL_SERVER: 'http://127.0.0.1:1' }, ['ls']],
    [{ PAWL_HOST: '' }, ['serve']],
    [{ PAWL_AUTH: '' }, ['serve', '--insecure']],
    [{ PAWL_SERVER: '', PAWL_DB: undefined }, ['ls']],
    [{ PAWL_SERVER: '', PAWL_DB: '' }, ['ls']],
    [{ PAWL_DB: '', PAWL_SERVER: 'http://127.0.0.1:1' }, ['serve']],
    [{ PAWL_AUTH: '' }, ['serve']],
    [{ PAWL_TLS_CERT: '' }, ['serve']],
  ])('is rejected: %j', (env, args) => {
    expect(() => parse(env, args)).toThrow(/is empty/);
  });
});

it('--db opens a file whose name looks like HOST:PORT if it begins with ./', async () => {
  writeFileSync(bench.path('locks:1'), '');
  const { stdout } = await bench.shell(`cd ${bench.folder}; $PAWL run x --db ./locks:1 -- echo held`).ended;
  expect(stdout).toBe('held\n');
});

it.each(['0', '3s'])('a nested run of the same lock with --wait %s exits with 75', async (wait) => {
  const { code } = await bench.shell(`$PAWL run x --ttl 1m -- $PAWL run x --wait ${wait} -- true`).ended;
  expect(code).toBe(75);
});
