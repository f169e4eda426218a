import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { running } from '../server/setup.ts';
import { Bench, READABLE_PATH } from './cli.ts';

const bench = new Bench();

it.each([
  [['run', 'x', '--', 'echo hi'], 'remove the quotes'],
  [['once', 'x', '--', 'echo', 'hi'], 'Only pawl run takes a command'],
  [['fence'], 'ACTION is install, report'],
  [['ls', '--db', 'jdbc:postgresql://db/app'], 'pawl: --db must be'],
  [['ls', '--server', 'ftp://db'], 'pawl: --server must be'],
])('explains the mistake in pawl %j', async (args, advice) => {
  expect((await bench.start(args, READABLE_PATH).ended).stderr).toContain(advice);
});

it.each([
  ['run deploy ls -d /', 'Put "--" before your command'],
  ['serve postgres://app:secret@db.invalid/app', 'put --db before it'],
  ['serve locks.db', 'put --db before it'],
  ['serve http://pawl.invalid:7295', 'use --host and --port'],
  ['inspect x http://pawl.invalid', 'put --server before it'],
])('says what is missing in pawl %s', async (line, advice) => {
  const { code, stderr } = await bench.run(...line.split(' '));
  expect(code).toBe(64);
  expect(stderr).toContain(advice);
  expect(stderr).not.toContain('secret');
});

it('says that pawl engines has not checked the database in PAWL_DB', async () => {
  expect(await bench.run('engines')).toMatchObject({ code: 0, stderr: expect.stringContaining('Pass --db') });
  expect((await bench.run('engines', '--json')).stderr).toBe('');
  expect((await bench.runWith({ PAWL_DB: undefined }, 'engines')).stderr).toBe('');
});

it('points out that pawl reset-job has found no job to reset', async () => {
  await bench.run('run', 'nightly', '--tick', '1', '--', 'true');
  const stderr = expect.stringContaining('No job named "nigthly"');
  expect(await bench.run('reset-job', 'nigthly')).toMatchObject({ code: 0, stderr });
  expect((await bench.run('reset-job', 'nigthly', '--json')).stderr).toBe('');
  expect((await bench.run('reset-job', 'nightly')).stderr).toBe('');
});

it("explains a wrong scheme or path in a lock server's URL", async () => {
  const { url } = (await running()).server;
  const list = (server) => bench.start(['ls', '--server', server]).ended;
  const [scheme, path] = await Promise.all([list(url.replace('http', 'https')), list(`${url}/dashboard`)]);
  expect(scheme.stderr).toContain('http:// instead of https://');
  expect(path.stderr).toContain('has no path');
});

it("points out a guard's resource that looks like a placeholder but isn't one", async () => {
  const path = bench.path('data.db');
  using db = new DatabaseSync(path);
  db.exec('CREATE TABLE invoice (id INTEGER PRIMARY KEY)');
  const install = (resource) =>
    bench.run('fence', 'install', '--db', path, '--table', 'invoice', '--audit', '--resource', resource);
  expect((await install('invoice:*')).stdout).toContain('Check --resource');
  expect((await install('invoice:{id}')).stdout).not.toContain('Check --resource');
});
