import { execFile } from 'node:child_process';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { client, running } from '../server/setup.ts';
import { haveProgram } from '../support/servers/server-tools.ts';
import { Bench, PAWL } from './cli.ts';

const bench = new Bench();
const PYTHON_CLIENT = fileURLToPath(new URL('../../clients/python', import.meta.url));
const LONG = { ttlMs: 60_000 };
const POOL = ['run', 'pool', '--permits', '2', '--ttl', '1m'];

describe('pawl run --permits', () => {
  it('S2: six commands and a semaphore in Node have two holders at a time, and never three', async () => {
    const [log, goOn] = [bench.path('log'), bench.path('go-on')];
    const script = `echo + >> ${log}; until [ -e ${goOn} ]; do sleep 0.05; done; sleep 0.1; echo - >> ${log}`;
    const runs = Array.from({ length: 6 }, () => bench.start([...POOL, '--', 'sh', '-c', script]).ended);
    const pawl = await client(bench.db);
    const untilWaiting = (count: number) =>
      expect.poll(async () => (await pawl.inspect('pool')).waiting, { timeout: 60_000 }).toBe(count);
    await untilWaiting(4);
    const inNode = pawl.semaphore('pool', 2).withPermit(LONG, async () => {
      appendFileSync(log, '+\n');
      await sleep(100);
      appendFileSync(log, '-\n');
    });
    await untilWaiting(5);
    await expect.poll(() => readFileSync(log, 'utf8')).toBe('+\n+\n');
    writeFileSync(goOn, '');
    expect((await Promise.all(runs)).map(({ code }) => code)).toEqual([0, 0, 0, 0, 0, 0]);
    await inNode;

    let holders = 0;
    const steps = readFileSync(log, 'utf8').trim().split('\n');
    expect(steps).toHaveLength(14);
    expect(Math.max(...steps.map((step) => (holders += step === '+' ? 1 : -1)))).toBe(2);
  });

  it("S1: gives the command its permit's fence resource, and the next token of that permit", async () => {
    const pool = (await client(bench.db)).semaphore('pool', 2);
    const [kept, earlier] = [await pool.acquire(LONG), await pool.acquire(LONG)];
    await earlier.release();
    const { stdout } = await bench.run(...POOL, '--', 'sh', '-c', 'echo "$PAWL_LOCK/$PAWL_TOKEN"');
    const [resource, token] = stdout.trim().split('/');
    expect([kept.resource, resource]).toEqual(['permit 0 of pool', 'permit 1 of pool']);
    expect(BigInt(token)).toBeGreaterThan(earlier.token);
    expect(BigInt(token)).toBeLessThan((await pool.acquire(LONG)).token);
  });

  it.skipIf(!haveProgram('python3'))('S2: shares its permits with Python through a lock server', async () => {
    const { url } = (await running()).server;
    const program = `
import subprocess, sys, pawl
client = pawl.Client(sys.argv[1])
run = lambda: print(subprocess.run(sys.argv[2:]).returncode)
with client.acquire("pool", permits=2, ttl=60):
    run()
    with pawl.Client(sys.argv[1]).acquire("pool", permits=2, ttl=60):
        run()`;
    const command = [process.execPath, PAWL, ...POOL, '--wait', '0', '--server', url, '--', 'true'];
    const { stdout } = await promisify(execFile)('python3', ['-B', '-c', program, url, ...command], {
      cwd: PYTHON_CLIENT,
    });
    expect(stdout).toBe('0\n75\n');
  });

  it('lets a nested command take a free permit, but not wait forever for its outer ones', async () => {
    const run = `$PAWL ${POOL.join(' ')} --`;
    const { stdout, stderr } = await bench.shell(
      `export PAWL; ${run} ${run} sh -c 'echo "$PAWL_LOCK"; ${run} true; echo $?'`,
    ).ended;
    expect(stdout).toBe('permit 1 of pool\n64\n');
    expect(stderr).toContain('is held by the outer pawl run');
  });

  it('S12: counts against its own number, whatever the holders have asked for', async () => {
    await (await client(bench.db)).semaphore('pool', 3).acquire(LONG);
    const run = (permits: string) =>
      bench.run('run', 'pool', '--permits', permits, '--wait', '0', '--', 'true');
    expect([(await run('1')).code, (await run('2')).code]).toEqual([75, 0]);
    expect((await bench.run('inspect', 'pool')).stdout).toContain('(semaphore of 2)');
  });

  it('exits with 64 if the name is in use as a lock, even with -E', async () => {
    await (await client(bench.db)).acquire('pool', LONG);
    expect(await bench.run(...POOL, '-E', '0', '--', 'true')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('must agree on the kind of lock'),
    });
  });

  it.each([
    ['0', /--permits must be .* 1 to 1,?024/],
    ['1025', /--permits must be .* 1 to 1,?024/],
    ['1.5', /--permits must be a whole number/],
    ['2 --shared', /--permits and --shared cannot be given together/],
    ['2 --tick 0', /--permits and --tick cannot be given together/],
    ['2 --tick-every 1h', /--permits and --tick-every cannot be given together/],
  ])('rejects --permits %s', async (args, message) => {
    expect(await bench.run('run', 'pool', '--permits', ...args.split(' '), '--', 'true')).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(message),
    });
  });
});
