import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { connect } from '../../src/index.ts';
import { haveMountNamespaces, inContainer } from '../support/mount-namespace.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { quoted } from '../support/shell.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const runJob = (db: string) => bench.run('run', 'nightly', '--db', db, '--tick', '2026-01-31', '--', 'true');

/** Expects that a store with a finished job is rejected for `reason`, but can still be checked and moved. */
async function expectWayOut(db: string, reason: string) {
  expect((await runJob(db)).stderr).toContain(reason);
  expect((await bench.start(['serve', '--port', '0', '--db', db]).ended).stderr).toContain(reason);
  expect(await bench.run('engines', '--db', db)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(reason),
  });
  expect(await bench.run('move', '--from', db, '--to', bench.db)).toMatchObject({ code: 0 });
  expect(await runJob(bench.db)).toMatchObject({ code: 0, stderr: expect.stringContaining('is done') });
  expect((await bench.run('move', '--from', bench.db, '--to', db)).stderr).toContain(reason);
}

describe("a comment in an SQLite file's path", () => {
  const path = () => `${bench.db}  # shared locks`;

  it('J1: is rejected, and pawl move keeps the ticks of that file', async () => {
    const pawl = await connect(await sqliteEngine({ path: path() }));
    await pawl.oncePer('nightly', new Date('2026-01-31'), () => {}).finally(() => pawl.close());
    await expectWayOut(path(), 'without a comment');
  });

  it("is a finding of pawl engines, which doesn't create the file", async () => {
    const { code, stdout } = await bench.run('engines', '--db', path(), '--json');
    expect([code, JSON.parse(stdout).findings.length, existsSync(path())]).toEqual([0, 1, false]);
  });
});

it.each([
  ['--to', '--from'],
  ['--from', '--to'],
])(
  "J1: pawl move rejects a schema in %s, and doesn't suggest --schema, which it lacks",
  async (flag, other) => {
    await runJob(bench.db);
    const url = `postgres://127.0.0.1:${await freePort()}/app?schema=shop`;
    const { stderr } = await bench.run('move', flag, url, other, bench.db);
    expect(stderr).toMatch(/"schema=shop".*remove that setting/);
    expect(stderr).not.toContain('--schema');
  },
);

describe.skipIf(!haveRedis())('J1: pawl move keeps the ticks of a Redis that is rejected', () => {
  async function redisWithJob(): Promise<string> {
    const server = new RedisServer();
    await server.start();
    onTestFinished(() => server.stop());
    await runJob(`redis://127.0.0.1:${server.port}`);
    return `redis://127.0.0.1:${server.port}`;
  }

  it('for a parameter', async () => expectWayOut(`${await redisWithJob()}?prefix=staging`, 'prefix=staging'));

  it('for its eviction policy', async () => {
    const url = await redisWithJob();
    const admin = new Redis(url);
    await admin.config('SET', 'maxmemory', '100mb');
    await admin.config('SET', 'maxmemory-policy', 'allkeys-lfu').finally(() => admin.disconnect());
    await expectWayOut(url, 'allkeys-lfu');
    const { stderr } = await runJob(url);
    expect(stderr).not.toContain('redisEngine');
    const [, query] = /HOST:PORT(\?\w+=\w+)/.exec(stderr);
    expect(await bench.run('run', 'other', '--db', url + query, '--', 'true')).toMatchObject({ code: 0 });
  });
});

describe.skipIf(!haveMountNamespaces())('a mounted SQLite file', () => {
  /** Runs a `pawl` command in a container that has this volume. */
  function startWith(volume: 'file' | 'directory', line: string) {
    const [host, app] = [bench.path('host'), bench.path('my app')];
    for (const folder of [host, app]) {
      mkdirSync(folder, { recursive: true });
      writeFileSync(`${folder}/locks.db`, '', { flag: 'a' });
    }
    const volumes = volume === 'file' ? { [`${host}/locks.db`]: `${app}/locks.db` } : { [host]: app };
    return bench.shell(inContainer(volumes, `env PAWL_DB=${quoted(`${app}/locks.db`)} $PAWL ${line}`));
  }

  it('S2: is rejected by pawl run', async () => {
    expect(await startWith('file', 'run x -- echo ran').ended).toEqual({
      code: 69,
      stdout: '',
      stderr: expect.stringMatching(/my app.*mounted without its directory/),
    });
  });

  it('is a finding of pawl engines, and pawl move reads it', async () => {
    await startWith('directory', 'run nightly --tick 1 -- true').ended;
    const db = `--db ${quoted(bench.path('my app/locks.db'))}`;
    expect(await startWith('file', `engines ${db}`).ended).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('mounted without its directory'),
    });
    await startWith('file', `move ${db.replace('--db', '--from')} --to ${bench.db}`).ended;
    expect((await bench.run('jobs')).stdout).toContain('nightly');
  });

  it.each([
    ["S2: is rejected in a volume of the container's own", 'own', 69],
    ['is accepted if its directory is mounted too', 'host', 0],
  ])('%s', async (_, volume, code) => {
    for (const folder of ['host', 'own', 'app']) {
      mkdirSync(bench.path(folder));
      writeFileSync(bench.path(`${folder}/locks.db`), '');
    }
    const db = bench.path('app/locks.db');
    const volumes = { [bench.path(volume)]: bench.path('app'), [bench.path('host/locks.db')]: db };
    const run = bench.shell(inContainer(volumes, `$PAWL run x --db ${db} -- true`));
    expect((await run.ended).code).toBe(code);
  });

  it('is accepted with its directory', async () => {
    expect(await startWith('directory', 'run x -- true').ended).toMatchObject({ code: 0, stderr: '' });
  });
});
