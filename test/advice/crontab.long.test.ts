import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { blocksOf } from '../guides/scene.ts';
import { freePort, haveProgram } from '../support/servers/server-tools.ts';
import { quote } from './database-setup.ts';

const bench = new Bench();
const LINE = quote('reference/run', /^0 3 \* \* \* (pawl run .*)/m);
const REPEATING = LINE.replace('--on-failure skip', '--on-failure repeat');
const [SCRIPT] = blocksOf('docs/reference/run.md', 'bash');
const HEADER = SCRIPT.split('\n').slice(0, 2);
const REPORT = 'first half\nsecond half\n';

const STEPS = {
  pawl: 'exec $PAWL "$@"',
  // It stops halfway until the test creates the file `exit-code`. Only its first run can fail.
  'build-report': `echo first half; touch begun; until [ -s exit-code ]; do sleep 0.1; done
    code=$(cat exit-code); echo 0 > exit-code; [ $code = 0 ] && echo second half`,
  'send-report': 'cat "$@" >> sent; echo INFO sent',
  upload: 'cat > result',
  notify: 'echo notified >> result',
};

/** A script with these lines in place of the sample's steps. */
const scriptOf = (...lines: string[]) => [...HEADER, ...lines, ''].join('\n');
const read = (name: string) => (existsSync(bench.path(name)) ? readFileSync(bench.path(name), 'utf8') : '');

function replaced(text: string, old: string, replacement: string): string {
  expect(text).toContain(old);
  return text.replace(old, replacement);
}

async function startMonitor(state: 'works' | 'is down' | 'fails' | 'hangs' = 'works') {
  if (state === 'is down') return { url: `http://127.0.0.1:${await freePort()}`, pings: [] };
  const pings = [];
  const server = createServer((request, response) => {
    pings.push(request.method);
    if (state !== 'hangs') response.writeHead(state === 'works' ? 200 : 503).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, pings };
}

/** Writes the scripts to a folder that all machines share. @returns a function that starts one machine's cron job */
async function install(script: string, line = LINE): Promise<() => Promise<number>> {
  for (const [name, text] of Object.entries(STEPS))
    writeFileSync(bench.path(name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  writeFileSync(bench.path('report.sh'), script, { mode: 0o755 });
  const command = replaced(line, 'https://locks.example', (await bench.serve()).url);
  const setup = `cd ${bench.folder}; unset PAWL_DB; export no_proxy=127.0.0.1; PATH=.:$PATH`;
  return async () => (await bench.shell(`${setup}; ${command}`).ended).code;
}

/**
 * Runs the job on three machines. The second comes while the first is running, and the third comes when both have ended.
 *
 * @param buildCode the exit code of the first `build-report`
 * @returns the exit code on each machine
 */
async function runNight(script: string, { line = LINE, buildCode = 0 } = {}): Promise<number[]> {
  const startMachine = await install(script, line);
  const first = startMachine();
  await expect.poll(() => existsSync(bench.path('begun'))).toBe(true);
  const second = startMachine();
  await (line.includes('repeat') ? bench.untilWaiting('nightly-report') : second);
  writeFileSync(bench.path('exit-code'), `${buildCode}`);
  return [await first, await second, await startMachine()];
}

describe.each([
  ['./build-report > result', REPORT, ''],
  ['./build-report | ./upload', REPORT, ''],
  ['./build-report && ./notify', 'notified\n', 'notified\nnotified\n'],
])('the cron job %s (docs/reference/run.md)', (job, right, wrong) => {
  it.each([
    ['succeeds', 0],
    ['fails halfway', 1],
  ])("J1: has one whole run's result in a script, if the first build %s", async (_, buildCode) => {
    expect([await runNight(scriptOf(job), { line: REPEATING, buildCode }), read('result')]).toEqual([
      [buildCode, 0, 0],
      right,
    ]);
  });

  it('is spoiled by the machine that skips the tick, if its operator is on the crontab line', async () => {
    writeFileSync(bench.path('exit-code'), '0');
    const startMachine = await install('', replaced(LINE, './report.sh', job));
    expect([await startMachine(), read('result')]).toEqual([0, right]);
    expect([await startMachine(), read('result')]).toEqual([0, wrong]);
  });
});

describe.skipIf(!haveProgram('curl'))("the crontab's sample script (docs/reference/run.md)", () => {
  const sampleFor = ({ url }) => replaced(SCRIPT, 'https://monitor.example', url);

  it('J1: stops at a step that fails, so that with repeat, the next machine sends the whole report once', async () => {
    const monitor = await startMonitor();
    expect(await runNight(sampleFor(monitor), { line: REPEATING, buildCode: 1 })).toEqual([1, 0, 0]);
    expect([read('sent'), monitor.pings.length]).toEqual([REPORT, 1]);
  });

  it('uses up the tick without a report if the step that fails is followed by &&', async () => {
    const joined = sampleFor(await startMonitor()).replace(/ #.*\n(?=\.\/send-report)/, ' && ');
    expect([await runNight(joined, { buildCode: 1 }), read('sent')]).toEqual([[0, 0, 0], '']);
  });

  it.each(['is down', 'fails', 'hangs'])('J1: sends one report if the monitor %s', async (state) => {
    expect([await runNight(sampleFor(await startMonitor(state)), { line: REPEATING }), read('sent')]).toEqual(
      [[0, 0, 0], REPORT],
    );
  });

  it('J1: sends one report even if a later step fails', async () => {
    const script = `${sampleFor(await startMonitor())}\nfalse\n`;
    expect([await runNight(script), read('sent')]).toEqual([[1, 0, 1], REPORT]);
  });

  const FILTER = quote('reference/run', /Only logging belongs .* or `(.+?)`/);
  const REDIRECTION = quote('reference/run', /Only logging belongs .* such as `(.+?)`/);

  it.each([
    ['succeeds', 0],
    ['fails', 1],
  ])(
    'J1: sends one report with a filter on the crontab line, if the first build %s',
    async (_, buildCode) => {
      await runNight(sampleFor(await startMonitor()), { line: `${REPEATING} ${FILTER}`, buildCode });
      expect(read('sent')).toBe(REPORT);
    },
  );

  it("J1: keeps the run's log when other machines skip the tick", async () => {
    await runNight(sampleFor(await startMonitor()), { line: `${LINE} ${REDIRECTION}` });
    expect([read('sent'), read('report.log')]).toEqual([
      REPORT,
      expect.stringMatching(/INFO sent.*is done/s),
    ]);
  });
});
