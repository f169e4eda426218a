import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, inject, it } from 'vitest';
import { ROOT } from '../releases/release.ts';
import { CondaPackage } from '../support/servers/installed-once.ts';
import { Application } from './application.ts';

const { version } = (await import('../../package.json', { with: { type: 'json' } })).default;

describe('the packages to publish', () => {
  const app = new Application('test/examples/linters');
  const lab = `pawl-lab-${version}.tgz`;
  beforeAll(() => {
    execFileSync('npm', ['pack', '--silent', '--pack-destination', app.folder], {
      cwd: join(ROOT, 'packages/lab'),
    });
  }, 300_000);

  it('pass publint', async () => {
    for (const tarball of [inject('tarball'), lab])
      expect((await app.run(`node_modules/.bin/publint --strict ${tarball}`)).stdout).toContain('All good!');
  });

  it('pass attw (Are the Types Wrong)', async () => {
    const attw = async (args: string) =>
      (await app.run(`node_modules/.bin/attw --no-definitely-typed --no-color --format ascii ${args}`))
        .stdout;
    // The lab is only an ES module.
    expect(await attw(inject('tarball'))).toContain('No problems found');
    expect(await attw(`${lab} --profile esm-only`)).toContain('node16 (from ESM): 🟢');
  });

  it('have only files of the repository and of the build, and no tests or sources', () => {
    const list = (command: string, ...args: string[]) =>
      execFileSync(command, args, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n');
    const tracked = new Set(list('git', 'ls-files', '--cached', '--others', '--exclude-standard'));
    for (const [tarball, folder] of [
      [inject('tarball'), ''],
      [join(app.folder, lab), 'packages/lab/'],
    ]) {
      const files = list('tar', '-tzf', tarball).map((path) => path.slice('package/'.length));
      const isBuilt = (path: string) =>
        path.startsWith('dashboard/uplot/') || /^dist(-cjs)?\/.*(\.c?js|\.d\.ts|package\.json)$/.test(path);
      expect(files).toEqual(expect.arrayContaining(['LICENSE', 'README.md', 'dist/index.js']));
      expect(files.filter((path) => !isBuilt(path) && !tracked.has(folder + path))).toEqual([]);
      // The manual links to the README of the tests.
      const unwanted = /^(src|test(?!\/README\.md$)|bench|site|scripts|packages)\/|-lock\.json$/;
      expect(files.filter((path) => unwanted.test(path))).toEqual([]);
    }
  });
});

it('actionlint finds nothing in the workflows', ({ skip }) => {
  const tool = new CondaPackage('actionlint', '1.7');
  skip(!tool.have());
  const { status, stdout, stderr } = spawnSync(tool.program('actionlint'), { cwd: ROOT, encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
});
