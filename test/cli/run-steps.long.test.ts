import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { works } from '../support/servers/server-tools.ts';
import { quoted } from '../support/shell.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const canUseSu = process.getuid?.() === 0 && works('su', ['-s', '/bin/sh', '-c', 'true', 'nobody']);

/** Prints its process ID, and runs until it is killed. */
const STUBBORN = `sh -c 'trap "" TERM; echo $$ ready; exec sleep 600'`;
/** Prints its process ID, and takes a second to end after SIGTERM. */
const SLOW = `sh -c 'trap "sleep 1; exit" TERM; echo $$ ready; sleep 600 & wait'`;
const underSu = (step: string) => `su -s /bin/sh -c ${quoted(`${step}; :`)} nobody`;
const WRAPPERS = { timeout: (step: string) => `timeout 600 ${step}`, su: underSu };

function isAlive(pid: number): boolean {
  const stat = `/proc/${pid}/stat`;
  return works('test', ['-e', stat]) && !/\) Z/.test(readFileSync(stat, 'utf8'));
}

async function start(script: string, ...flags: string[]) {
  const run = bench.start(['run', 'x', ...flags, '--', 'sh', '-c', `${script}; exit`]);
  const exited = new Promise((resolve) => run.child.once('exit', resolve));
  await run.prints('ready');
  const isRunning = () => isAlive(Number.parseInt(run.stdout, 10));
  return { run, exited, isRunning };
}

describe.runIf(process.platform === 'linux')('pawl run', () => {
  describe.each(Object.entries(WRAPPERS))('with a step under %s', (name, wrap) => {
    const test = it.skipIf(name === 'su' && !canUseSu);

    test('H2: stops it after SIGTERM, and waits for it', async () => {
      const { run, exited, isRunning } = await start(wrap(SLOW));
      run.child.kill('SIGTERM');
      await exited;
      expect(isRunning()).toBe(false);
    });

    test('H1: kills it at --max-hold', async () => {
      const { exited, isRunning } = await start(wrap(STUBBORN), '--max-hold', '3s');
      expect(await exited).toBe(121);
      await expect.poll(isRunning).toBe(false);
    });

    test('H2: keeps the lock for it if the script fails', async () => {
      const { run, exited, isRunning } = await start(`${wrap(STUBBORN)} & read line; false`);
      run.child.stdin.end();
      await expect.poll(() => run.stderr).toContain('Keeping the lock');
      expect(await bench.run('run', 'x', '--wait', '0', '--', 'true')).toMatchObject({ code: 75 });
      expect(isRunning()).toBe(true);
      process.kill(Number.parseInt(run.stdout, 10), 'SIGKILL');
      expect(await exited).toBe(1);
    });
  });

  it('H2: stops a step under timeout if the script exits with 0 after SIGTERM', async () => {
    const { run, exited, isRunning } = await start(`trap 'exit 0' TERM; timeout 600 ${SLOW} & wait`);
    run.child.kill('SIGTERM');
    expect([await exited, isRunning()]).toEqual([0, false]);
  });

  it.for([
    ['leaves the step of a successful script under nohup running', ['nohup'], 0, true],
    ['stops the step of a script that a logout has ended', [], 129, false],
  ])('H2: after SIGHUP, %s', async ([, prefix, code, isLeft], { onTestFinished }) => {
    const script = `timeout 600 ${SLOW} & while [ ! -e ${bench.path('done')} ]; do sleep 0.1; done`;
    const run = bench.start(['run', 'x', '--', ...prefix, 'sh', '-c', script]);
    const exited = new Promise((resolve) => run.child.once('exit', resolve));
    await run.prints('ready');
    const pid = Number.parseInt(run.stdout, 10);
    onTestFinished(() => isAlive(pid) && process.kill(pid, 'SIGTERM'));
    run.child.kill('SIGHUP');
    await sleep(1000);
    writeFileSync(bench.path('done'), '');
    expect([await exited, isAlive(pid)]).toEqual([code, isLeft]);
  });

  it.for([
    ['the command', STUBBORN],
    ['a step under timeout', `timeout 600 ${STUBBORN}`],
    ['a step under su and timeout', underSu(`timeout 600 ${STUBBORN}`)],
  ])('S2: if it is killed, %s ends before the next holder starts', async ([, script], { skip }) => {
    skip(script.startsWith('su') && !canUseSu);
    const { run, isRunning } = await start(script, '--ttl', '4s');
    // On a busy machine, the command can print before pawl has told its watchdog about it.
    await bench.run('ls');
    run.child.kill('SIGKILL');
    await bench.run('run', 'x', '--', 'true');
    expect(isRunning()).toBe(false);
  });

  it('S2: if everything with "pawl" in its command line is killed, the command ends before the next holder starts', async () => {
    const { run, isRunning } = await start(STUBBORN, '--ttl', '4s');
    await bench.run('ls');
    const { pid } = run.child;
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ');
    for (const child of children)
      if (/pawl/i.test(readFileSync(`/proc/${child}/cmdline`, 'utf8')))
        process.kill(Number(child), 'SIGKILL');
    run.child.kill('SIGKILL');
    await bench.run('run', 'x', '--', 'true');
    expect([children.length, isRunning()]).toEqual([2, false]);
  });

  it.each([
    ['under timeout, after a script that succeeds', `timeout 600 ${STUBBORN} & read line; true`, undefined],
    ['with setsid, after SIGTERM', `setsid ${STUBBORN} & read line`, 'SIGTERM'],
    ['with setsid, after SIGKILL', `setsid ${STUBBORN} & read line`, 'SIGKILL'],
  ])('leaves a daemon running that was started %s', async (_, script, signal) => {
    const { run, isRunning } = await start(script, '--ttl', '4s');
    if (signal === undefined) run.child.stdin.end();
    else run.child.kill(signal);
    await bench.run('run', 'x', '--', 'true');
    expect(isRunning()).toBe(true);
  });
});
