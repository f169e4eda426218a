import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { quote } from './database-setup.ts';

const bench = new Bench();
const PREFIX = quote('tasks/jobs', /^0 3 \* \* \* (pawl run .* --) /m);
const HEADER = [/begin it with `(.+?)`/, /begin it with `.+?` and `(.+?)`/].map((each) =>
  quote('tasks/jobs', each),
);
const DUMP = 'first half\nsecond half\n';

const STEPS = {
  pawl: 'exec $PAWL "$@"',
  // It stops halfway until the test creates the file `exit-code`. Only its first run can fail.
  'dump.sh': `echo first half; touch begun; until [ -s exit-code ]; do sleep 0.1; done
    code=$(cat exit-code); echo 0 > exit-code; [ $code = 0 ] && echo second half`,
  'upload.sh': 'cat > result',
  'send.sh': 'echo sent >> result',
};

/** Writes the scripts to a folder that all machines share. @returns a function that starts one machine's cron job */
async function install(command: string): Promise<() => Promise<number>> {
  for (const [name, text] of Object.entries(STEPS))
    writeFileSync(bench.path(name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const { url } = await bench.serve();
  const line = `${PREFIX.replace('https://locks.example', url)} ${command}`;
  return async () =>
    (await bench.shell(`cd ${bench.folder}; unset PAWL_DB; PATH=.:$PATH; ${line}`).ended).code;
}

const result = () => readFileSync(bench.path('result'), 'utf8');

describe.each([
  ['./dump.sh > result', DUMP, ''],
  ['./dump.sh | ./upload.sh', DUMP, ''],
  ['./dump.sh && ./send.sh', 'sent\n', 'sent\nsent\n'],
])('the cron job %s on two machines (docs/tasks/jobs.md)', (job, right, wrong) => {
  it.each([
    ['succeeds', 0],
    ['fails halfway', 1],
  ])("J1: has one whole run's result in a script, if the first dump %s", async (_, code) => {
    writeFileSync(bench.path('job.sh'), [...HEADER, job, ''].join('\n'), { mode: 0o755 });
    const startMachine = await install('./job.sh');
    const first = startMachine();
    await expect.poll(() => existsSync(bench.path('begun'))).toBe(true);
    const second = startMachine();
    await bench.untilWaiting('nightly-report');
    writeFileSync(bench.path('exit-code'), `${code}`);
    expect([await first, await second, result()]).toEqual([code, 0, right]);
    expect([await startMachine(), result()]).toEqual([0, right]);
  });

  it('is spoiled by the machine that skips the tick, if its operator is on the crontab line', async () => {
    writeFileSync(bench.path('exit-code'), '0');
    const startMachine = await install(job);
    expect([await startMachine(), result()]).toEqual([0, right]);
    expect([await startMachine(), result()]).toEqual([0, wrong]);
  });
});
