import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { release } from '../releases/release.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const node = (cwd, ...args) =>
  spawnSync(process.execPath, args, { cwd, encoding: 'utf8', env: { HOME: bench.folder } });

describe('with pawl-lab installed', () => {
  it.each([
    [['lab', '--list'], ['--list'], 0],
    [['help', 'torture'], ['--help'], 0],
    [['torture', '--seconds', 'x'], ['torture', '--seconds', 'x'], 64],
  ])('U1: pawl %j behaves like pawl-lab %j', (args, labArgs, status) => {
    const { stdout, stderr } = node(ROOT, 'packages/lab/bin/pawl-lab.js', ...labArgs);
    expect(node(ROOT, 'bin/pawl.js', ...args)).toMatchObject({ status, stdout, stderr });
  });

  it('U1: pawl/lab returns the figures of 0.1.0 (4c317ed), with only strings and numbers in its tables', async () => {
    const [old, today] = [
      await release('0.1.0', '4c317ed').load('pawl/lab'),
      await import('../../legacy/lab.js'),
    ];
    expect(today.assembly().figures).toEqual(old.assembly().figures);
    expect(today.verify().filter(({ holds }) => !holds)).toEqual([]);
    for (const { table, tryIt } of [today.assembly(), await today.blocks[0].measure()]) {
      const cells = [...table.rows, ...tryIt.table.rows].flat();
      expect(new Set(cells.map((cell) => typeof cell))).toEqual(new Set(['string', 'number']));
    }
  });
});

it('without pawl-lab, the commands and pawl/lab say how to install it', () => {
  for (const part of ['bin', 'src', 'legacy', 'package.json'])
    cpSync(ROOT + part, bench.path(part), { recursive: true });
  // The advice changes with the first release on npm, as docs/internals/releasing.md describes.
  const stderr = expect.stringMatching(/packages\/lab from a checkout|npm install pawl-lab/);
  expect(node(bench.folder, 'bin/pawl.js', 'torture')).toMatchObject({ status: 69, stderr });
  expect(node(bench.folder, '-e', "import('pawl/lab')")).toMatchObject({ status: 1, stderr });
});
