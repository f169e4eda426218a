import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { commandLines } from '../../src/cli/output/command-line.ts';
import { connect } from '../../src/index.ts';
import { clockAt } from '../releases/clock-at.ts';
import { registerEarlier } from '../support/earlier-schedule.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const DAY = 86_400_000;
const QUIET = { log: () => {} };
/** The shell and the parser of the command would both trip over this name. */
const NAME = `-it's "$HOME"\nnow`;

/** Runs the one command in this output through a shell, without the variable that would also name the store. */
async function follow(output: string): Promise<string> {
  const commands = output.match(/^ {2}pawl .*$/gm) ?? [];
  expect(commands, output).toHaveLength(1);
  const result = await bench.shell(`unset PAWL_DB; pawl() { $PAWL "$@"; }; ${commands[0]}`).ended;
  expect(result).toMatchObject({ code: 0 });
  return result.stdout;
}

/** A client of the test's store, whose clock is `agoMs` behind. */
async function client(agoMs = 0) {
  const pawl = await connect(bench.db, { ...QUIET, clock: clockAt(() => Date.now() - agoMs) });
  onTestFinished(() => pawl.close());
  const status = async () => (await pawl.inspect(NAME)).job?.status;
  return { pawl, status };
}

const listing = async (...flags: string[]) => (await bench.run('jobs', ...flags)).stdout;

describe('the command that pawl jobs advises works as printed (docs/tasks/operate-jobs.md)', () => {
  it.each([
    ['failed', 'skip'],
    ['retrying', 'repeat'],
  ])('runs the tick of a job that is %s', async (before, onCrash) => {
    await registerEarlier(bench.db, DAY, [NAME, DAY, { onCrash, overdueAfterMs: 9 * DAY }]);
    const { pawl, status } = await client();
    let isBroken = true;
    const callback = () => (isBroken ? Promise.reject(new Error('no disk')) : undefined);
    pawl.every(NAME, DAY, callback, { onCrash, overdueAfterMs: 9 * DAY, pollMs: 1000 });
    await expect.poll(status).toBe(before);
    const output = await vi.waitUntil(async () => /^.*pawl run-job.*$/s.exec(await listing())?.[0], 30_000);
    isBroken = false;
    expect(await follow(output)).toContain('succeeded');
    expect(await status()).toBe('waiting');
  });

  it('lets the request wait for a restart if the tick has failed so long ago that the job sleeps', async () => {
    const [tickMs, yearMs] = [Date.now() - 3 * DAY, 365 * DAY];
    const yearly = (after: Date) => new Date(tickMs + (Math.floor((+after - tickMs) / yearMs) + 1) * yearMs);
    await registerEarlier(bench.db, 4 * DAY, [NAME, yearly, { onCrash: 'skip' }]);
    const old = await client(2 * DAY);
    old.pawl.every(NAME, yearly, () => Promise.reject(new Error('no disk')), { onCrash: 'skip' });
    await expect.poll(old.status).toBe('failed');
    await old.pawl.close();
    const { pawl, status } = await client();
    const following = follow(await listing());
    await expect.poll(async () => (await pawl.inspect(NAME)).job.request?.asleep).toBe(true);
    pawl.every(NAME, yearly, () => {}, { onCrash: 'skip' });
    await following;
    expect(await status()).toBe('waiting');
  });

  it('restarts a stopped job, through a lock server', async () => {
    await registerEarlier(bench.db, 57 * DAY, [NAME, DAY, { onCrash: 'repeat', catchUpMs: DAY }]);
    const { status } = await client();
    expect(await status()).toBe('stopped');
    const output = await listing('--server', (await bench.serve()).url);
    expect(output).toContain('--server http://');
    await follow(output);
    expect(await status()).toBe('waiting');
  });

  it('removes a retired job, and then keeps its ticks with the command that follows', async () => {
    await registerEarlier(bench.db, 3 * DAY, [NAME, DAY, { onCrash: 'repeat', catchUpMs: 9 * DAY }]);
    const { pawl, status } = await client();
    const { cursor } = (await pawl.inspect(NAME)).job;
    expect(await status()).toBe('late');
    const output = await follow(await listing());
    expect(await status()).toBeUndefined();
    await follow(output);
    expect((await pawl.inspect(NAME)).job.cursor.doneMs).toBe(cursor.doneMs);
  });

  it('removes a job that a wrong clock has stopped', async () => {
    await registerEarlier(bench.db, -9 * DAY, [NAME, DAY, { onCrash: 'skip' }]);
    const { status } = await client();
    expect(await status()).toBe('stopped');
    await follow(await listing());
    expect(await status()).toBeUndefined();
  });

  it('removes the old name of a renamed job', async () => {
    await registerEarlier(bench.db, 0, [NAME, DAY, { onCrash: 'skip' }]);
    const { pawl, status } = await client();
    pawl.every('new', DAY, () => {}, { onCrash: 'skip', renamedFrom: NAME });
    await expect.poll(status).toBe('paused');
    await follow(await listing());
    expect(await Array.fromAsync(pawl.jobs(), ({ name }) => name)).toEqual(['new']);
  });

  it('resumes a job whose pause was forgotten, which inspect and job-history advise too', async () => {
    await registerEarlier(bench.db, 2 * DAY, [NAME, DAY, { onCrash: 'skip' }]);
    await (await client(2 * DAY)).pawl.pauseJob(NAME);
    const output = await listing();
    const [command] = /^ {2}pawl .*$/m.exec(output) ?? [];
    for (const other of ['inspect', 'job-history'])
      expect((await bench.run(other, '--', NAME)).stdout).toContain(`\n${command}\n`);
    await follow(output);
    expect(await (await client()).status()).toBe('waiting');
  });
});

it('pause-job says whose pause it has extended', async () => {
  await registerEarlier(bench.db, 0, ['bill', DAY, { onCrash: 'skip' }]);
  await (await client()).pawl.pauseJob('bill', { by: 'anybody (says: "bob")', reason: 'wrong prices' });
  expect((await bench.run('pause-job', 'bill', '--reason', 'maintenance')).stdout).toContain(
    'already paused by somebody who gave the name "bob" (not verified) (wrong prices)',
  );
});

describe('the store in a printed command', () => {
  const linesFor = (db: string, schema?: string) => {
    onTestFinished(() => void vi.unstubAllEnvs());
    return commandLines('skip-job', 'bill', [], { db, schema, server: undefined });
  };

  it('is written out with its user and schema if it has no password', () => {
    expect(linesFor('postgres://app@db/shop?sslmode=require', 'locks')).toBe(
      "  pawl skip-job bill --db 'postgres://app@db/shop?sslmode=require' --schema locks\n",
    );
  });

  it.each([
    'postgres://app:hunter2@db/shop',
    'postgres://app@db/shop?password=hunter2',
    'postgres://app@x:hunter2@db/shop',
    'redis://hunter2@db',
    'mongodb://app:hunter2@a,b/shop',
    'redis://app:hunter2,redis://b@db',
  ])('is a variable for %s, and only PAWL_DB if that names the same store', (db) => {
    vi.stubEnv('PAWL_DB', 'redis://other');
    expect(linesFor(db)).toMatch(
      /^ {2}\(First set LOCKS_URL .*\n {2}pawl skip-job bill --db "\$LOCKS_URL"\n$/,
    );
    vi.stubEnv('PAWL_DB', db);
    expect(linesFor(db)).toBe('  pawl skip-job bill --db "$PAWL_DB"\n');
  });
});
