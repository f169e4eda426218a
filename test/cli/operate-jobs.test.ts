import { expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { running } from '../server/setup.ts';
import { registerEarlier } from '../support/earlier-schedule.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const DAY = 86_400_000;
const BILLING = { onCrash: 'repeat', catchUpMs: 30 * DAY };
const QUIET = { log: () => {} };
const daysAgo = (days) => new Date((Math.floor(Date.now() / DAY) - days) * DAY).toISOString();
const output = async (...args) => (await bench.run(...args)).stdout;

/** Starts an instance of a daily job, and waits until it has run today's tick. */
async function instance(callback, settings = {}, days = 1) {
  const options = { onCrash: 'skip', pollMs: 1000, ...settings };
  await registerEarlier(bench.db, days * DAY, ['report', DAY, options]);
  const pawl = await connect(bench.db, QUIET);
  pawl.every('report', DAY, callback, options);
  await expect
    .poll(async () => (await pawl.inspect('report')).job)
    .toMatchObject({ running: null, cursor: { tickMs: Date.parse(daysAgo(0)) } });
  return pawl;
}

it("skip-job doesn't promise that a stopped job runs if it skips only a part of the backlog", async () => {
  const options = { onCrash: 'repeat', catchUpMs: DAY };
  await registerEarlier(bench.db, 9 * DAY, ['behind', DAY, options]);
  await using pawl = await connect(bench.db, QUIET);
  pawl.every('behind', DAY, () => {}, options);
  await expect.poll(async () => (await pawl.inspect('behind')).job.status).toBe('stopped');
  expect(await output('skip-job', 'behind', '--through', daysAgo(6))).toMatch(/stays stopped/);
});

it('skip-job says whether it has given up a tick, and refuses what would repeat or lose one', async () => {
  await registerEarlier(bench.db, 5 * DAY, ['bill', DAY, BILLING]);
  expect(await output('skip-job', 'bill', '--through', daysAgo(1))).toContain(
    `up to ${daysAgo(1)} are given up`,
  );
  expect(await output('skip-job', 'bill', '--through', daysAgo(1))).toContain('nothing has changed');
  for (const [name, through, code, cause] of [
    ['bill', daysAgo(2), 1, 'never goes back'],
    ['bill', daysAgo(-1), 1, 'has not reached'],
    ['bill', daysAgo(0).slice(0, 10), 64, 'has no time'],
    ['bil', daysAgo(0), 1, 'is unknown'],
  ])
    expect(await bench.run('skip-job', name, '--through', through)).toMatchObject({
      code,
      stderr: expect.stringContaining(cause),
    });
});

it('J10: run-job runs a range on an instance that restarts during --wait, and jobs shows the last run', async () => {
  const ticks = [];
  const record = (_lease, tick) => void ticks.push(tick.toISOString());
  const settings = { ...BILLING, pollMs: undefined };
  await (await instance(record, settings, 3)).close();
  await using pawl = await connect(bench.db);
  await pawl.skipJob('report');
  ticks.length = 0;
  const range = ['run-job', 'report', '--tick', daysAgo(2), '--through', daysAgo(1)];
  expect(await bench.run(...range)).toMatchObject({ code: 1, stderr: expect.stringContaining('--wait 15m') });
  const command = bench.start([...range, '--wait', '15m']);
  await expect
    .poll(async () => (await pawl.inspect('report')).job.request, { timeout: 60_000 })
    .toBeDefined();
  pawl.every('report', DAY, record, { ...settings, pollMs: 1000 });
  expect(await command.ended).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/restart one instance(.*taken.*succeeded){2}/s),
  });
  expect(ticks).toEqual([2, 1].map(daysAgo));
  expect(await output('jobs')).toMatch(
    new RegExp(`^report: an extra run of ${daysAgo(1)}, .*, succeeded$`, 'm'),
  );
});

it('J9: jobs, skip-job and resume-job say how many ticks a paused job owes, and those run', async () => {
  await registerEarlier(bench.db, 5 * DAY, ['bill', DAY, BILLING]);
  expect(await output('pause-job', 'bill', '--reason', 'legal hold')).toContain('will run after it');
  const listing = await output('jobs');
  expect(listing).toMatch(/^bill +paused +every 1d00h +\w+ behind +5$/m);
  expect(listing).toMatch(/^bill: paused \d+s ago by .*, until it is resumed: legal hold$/m);
  expect(await bench.run('pause-job', 'bill', '--for', '3s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("(legal hold). A second pause can't shorten that"),
  });
  expect(await output('skip-job', 'bill', '--through', daysAgo(3))).toContain(
    'After its pause, the job runs the 3 ticks that it owes.',
  );
  expect(await output('resume-job', 'bill')).toContain('The job now runs the 3 ticks that it owes.');

  await using pawl = await connect(bench.db);
  const ticks = [];
  pawl.every('bill', DAY, (_lease, tick) => void ticks.push(tick.toISOString()), BILLING);
  await expect.poll(() => ticks).toEqual([2, 1, 0].map(daysAgo));
  expect(await output('job-history', 'bill')).toMatch(
    new RegExp(`^${daysAgo(4)} +skipped +and all ticks up to ${daysAgo(3)}: `, 'm'),
  );
  expect(await output('resume-job', 'bill')).toContain('was not paused. The job waits for its next tick.');
});

it("doesn't promise that a job will wait if its schedule is a function whose backlog can't be counted", async () => {
  const daily = (after) => new Date((Math.floor(after / DAY) + 1) * DAY);
  await registerEarlier(bench.db, 5 * DAY, ['bill', daily, BILLING]);
  await bench.run('pause-job', 'bill');
  await bench.run('skip-job', 'bill', '--through', daysAgo(3));
  expect(await output('jobs')).toMatch(/^bill +paused +a function +\?$/m);
  expect(await output('resume-job', 'bill')).toContain('runs every due tick after its last completed one');
});

it('J10: run-job says how late the tick is, and exits with 1 for a failed run, which jobs then shows', async () => {
  const callback = () => Promise.reject(new Error('The mail server is down'));
  await using _pawl = await instance(callback, { maxLateMs: 1000 }, 3);
  const { code, stdout } = await bench.run('run-job', 'report');
  expect(code).toBe(1);
  expect(stdout).toMatch(
    new RegExp(
      `^The tick ${daysAgo(0)} is \\w+ late, .* does not stop a run .*\\n.*waiting.*\\n.*taken by.*\\nOutcome: failed.*down`,
    ),
  );
  expect(await output('jobs')).toMatch(/^report: an extra run of .*, failed: .*mail server is down$/m);
  expect(await output('job-history', 'report')).toMatch(
    /extra run for .*\n.* dropped\n.* missed +and all ticks/,
  );
});

it('J10: Ctrl-C withdraws a request of run-job, so an instance that starts later never takes it', async () => {
  let runs = 0;
  await (await instance(() => void runs++)).close();
  await using pawl = await connect(bench.db);
  const command = bench.start(['run-job', 'report']);
  await expect
    .poll(async () => (await pawl.inspect('report')).job.request, { timeout: 60_000 })
    .toBeDefined();
  command.child.kill('SIGINT');
  expect(await command.ended).toMatchObject({ code: 130, stdout: expect.stringContaining('is withdrawn') });
  expect((await pawl.inspect('report')).job.request).toBeUndefined();

  pawl.every('report', DAY, () => void runs++, { onCrash: 'skip', pollMs: 1000 });
  const { stdout } = await bench.run('run-job', 'report', '--json');
  expect([JSON.parse(stdout).outcome, runs]).toEqual(['succeeded', 2]);
});

it('a run that has started outlasts Ctrl-C and a pause, and both say so', async () => {
  const end = Promise.withResolvers();
  let runs = 0;
  await using _pawl = await instance(() => (runs++ === 0 ? undefined : end.promise));
  const command = bench.start(['run-job', 'report']);
  await command.prints('was taken');
  command.child.kill('SIGINT');
  expect(await command.ended).toMatchObject({ code: 130, stdout: expect.stringContaining('run continues') });
  expect(await output('pause-job', 'report')).toContain('A run is in progress, and continues.');
  expect(await output('jobs')).toContain(`report: still running the tick ${daysAgo(0)} on `);
  end.resolve();
  await expect.poll(() => output('job-history', 'report')).toMatch(/succeeded .* extra run/);
});

it('reset-job removes a retired job, but not while it is paused (docs/tasks/operate-jobs.md)', async () => {
  await (await instance(() => {})).close();
  await bench.run('pause-job', 'report');
  expect(await bench.run('reset-job', 'report')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('Resume it first'),
  });
  await bench.run('resume-job', 'report');
  expect(await output('reset-job', 'report')).toContain('The job has been removed, with its history.');
  expect(await output('jobs')).toContain('No job has run');
});

it('J7: reset-job says which ticks a removed job still owed, and how to keep them', async () => {
  await registerEarlier(bench.db, 2 * DAY, ['bill', DAY, BILLING]);
  const [, tick] = /still owed 2 ticks.*--create --through (\S+)/s.exec(await output('reset-job', 'bill'));
  await bench.run('skip-job', 'bill', '--create', '--through', tick);
  await using pawl = await connect(bench.db);
  const ticks = [];
  pawl.every('bill', DAY, (_lease, tick) => void ticks.push(tick.toISOString()), BILLING);
  await expect.poll(() => ticks).toEqual([1, 0].map(daysAgo));
});

it('reset-job works with a token that only has the break permission', async () => {
  const auth = [{ name: 'ops', sha256: hashToken('t'), permissions: [{ prefix: '', rights: ['break'] }] }];
  const { url } = (await running({ auth })).server;
  const args = ['reset-job', 'report', '--server', url];
  expect(await bench.runWith({ PAWL_SERVER_TOKEN: 't', PAWL_DB: undefined }, ...args)).toMatchObject({
    code: 0,
  });
});
