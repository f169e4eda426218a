import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

it("the build says what it needs if npm has skipped the bundler's binary", () => {
  const cwd = mkdtempSync(join(tmpdir(), 'pawl-build-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const path of ['scripts', 'node_modules/rolldown', 'node_modules/@rolldown/pluginutils'])
    cpSync(join(ROOT, path), join(cwd, path), { recursive: true });
  const { status, stderr } = spawnSync(process.execPath, ['scripts/build.mjs'], {
    cwd,
    encoding: 'utf8',
  });
  expect(stderr).toMatch(/^Pawl can't be built here.*Node 26 or newer.*optional dependencies/);
  expect(status).toBe(1);
});

it.each(['darwin arm64', 'darwin x64', 'linux arm64', 'linux x64', 'win32 x64'])(
  'npm ci installs the build tools on %s',
  (platform) => {
    const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
    const native = Object.entries(packages).filter(([, { os, cpu }]) => `${os} ${cpu}` === platform);
    for (const tool of ['@rolldown/', '@typescript/', '@biomejs/', '@esbuild/'])
      expect(native.map(([path]) => path)).toContainEqual(expect.stringContaining(tool));
  },
);
