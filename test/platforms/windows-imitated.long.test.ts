import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { Bench, PAWL, Running } from '../cli/cli.ts';

const bench = new Bench();
const PRELOAD = fileURLToPath(new URL('as-windows.cjs', import.meta.url));
const TASKKILL = `[ "$1 $3 $4" = "/pid /t /f" ] || exit 1
tree() { echo $1; for child in $(cat /proc/$1/task/*/children); do tree $child; done; }
kill -9 $(tree $2)`;

function script(name: string, text: string) {
  mkdirSync(dirname(bench.path(name)), { recursive: true });
  writeFileSync(bench.path(name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

/** Starts Node as on Windows. Its process group stands for the console. */
function onWindows(...args: string[]) {
  const PATH = `${bench.path('my tools')}:${process.env.PATH}`;
  const env = { ...process.env, PAWL_DB: bench.db, SystemRoot: bench.folder, TEMP: bench.folder, PATH };
  return new Running(spawn(process.execPath, ['--require', PRELOAD, ...args], { env, detached: true }));
}

async function breakLock() {
  const { holders } = JSON.parse((await bench.run('inspect', 'x', '--json')).stdout);
  expect((await bench.run('break', 'x', '--token', holders[0].token, '--reason', 'test')).code).toBe(0);
}

describe.runIf(process.platform === 'linux')('on simulated Windows', () => {
  it('C3: pawl run kills the command and its descendants when the lock is lost', async () => {
    script('System32/taskkill.exe', TASKKILL);
    const run = onWindows(PAWL, 'run', 'x', '--', 'sh', '-c', 'sleep 600 & echo ready; wait');
    await run.prints('ready');
    await breakLock();
    // The output ends only when `sleep` has ended too.
    expect((await run.ended).code).toBe(121);
  });

  it('C3: pawl run kills the command itself if taskkill is missing', async () => {
    const run = onWindows(PAWL, 'run', 'x', '--', 'sh', '-c', 'echo ready; exec sleep 600');
    await run.prints('ready');
    await breakLock();
    expect((await run.ended).code).toBe(121);
  });

  it('Ctrl-C reaches the command, which chooses its own exit code', async () => {
    const command = `process.on('SIGINT', () => setTimeout(() => process.exit(5), 200)); setInterval(() => {}, 99); console.log('ready')`;
    const run = onWindows(PAWL, 'run', 'x', '--', process.execPath, '-e', command);
    await run.prints('ready');
    process.kill(-run.child.pid, 'SIGINT');
    expect((await run.ended).code).toBe(5);
    expect((await bench.run('ls', '--json')).stdout.trim()).toBe('[]');
  });

  it('a second Ctrl-C kills a command that ignores the first', async () => {
    const killing = bench.path('killing');
    script('System32/taskkill.exe', `touch "${killing}"\n${TASKKILL}`);
    const command = `process.on('SIGINT', () => console.log('ignored')); setInterval(() => {}, 99); console.log('ready')`;
    const run = onWindows(PAWL, 'run', 'x', '--', process.execPath, '-e', command);
    await run.prints('ready');
    // Two signals can merge into one, so keep pressing until pawl reacts. A later press could kill pawl itself as it exits.
    const press = setInterval(() => existsSync(killing) || run.child.kill('SIGINT'), 100);
    run.child.once('exit', () => clearInterval(press));
    expect((await run.ended).code).toBe(137);
  });

  it('pawl run starts a batch file through cmd.exe, with escaped arguments', async () => {
    script('my tools/npm.cmd', '');
    script('System32/cmd.exe', 'printf "%s\\n" "$@"');
    const args = ['test', '', 'a&b', '" & calc "', '%PATH%', 'C:\\my dir\\', 'a\\"b', '!x!^'];
    const { stdout } = await onWindows(PAWL, 'run', 'x', '--', 'npm', ...args).ended;
    const words = String.raw`test "" "a&b" """ & calc """ "%%cd:~,%PATH%%cd:~,%" "C:\my dir\\" "a\\""b" "!x!^"`;
    expect(stdout).toBe(`/d\n/v:off\n/e:on\n/s\n/c\n""${bench.path('my tools/npm.cmd')}" ${words}"\n`);
    for (const wrong of ['a\nb', 'a'.repeat(9000)]) {
      const refused = await onWindows(PAWL, 'run', 'x', '--', 'npm', wrong).ended;
      expect(refused).toMatchObject({ code: 64, stdout: '', stderr: expect.stringContaining('batch file') });
    }
  });

  it('S7: pawl demo runs without POSIX signals', async () => {
    const { code, stdout } = await onWindows(PAWL, 'demo').ended;
    expect(stdout).toContain('With the fence, the account ends at 350,');
    expect([code, stdout.includes('SIG')]).toEqual([0, false]);
  });

  describe('while another program has a fenced file open', () => {
    const fences = new URL('../../src/fences/files/index.ts', import.meta.url);
    const write = async (busyMs: number) => {
      for (const name of ['conf', 'conf.open']) writeFileSync(bench.path(name), 'old');
      const program = `const { fileFence } = await import('${fences}');
        await fileFence(process.argv[1], { busyMs: ${busyMs} }).write(5n, 'new').catch(({ code }) => console.log(code));`;
      const writer = onWindows('--input-type=module', '-e', program, bench.path('conf'));
      await expect.poll(() => existsSync(bench.path('conf.refused'))).toBe(true);
      return async () => {
        const { stdout } = await writer.ended;
        expect(readdirSync(bench.folder).filter((name) => name.endsWith('.pawl-new'))).toEqual([]);
        return [stdout.trim(), readFileSync(bench.path('conf'), 'utf8')];
      };
    };

    it('a write waits until the file is closed', async () => {
      const result = await write(60_000);
      rmSync(bench.path('conf.open'));
      expect(await result()).toEqual(['', 'new']);
    });

    it('S7: a waiting write is rejected if the fence is raised meanwhile', async () => {
      const result = await write(60_000);
      expect((await bench.run('fence-write', bench.path('conf'), '--raise', '--token', '6')).code).toBe(0);
      rmSync(bench.path('conf.open'));
      expect(await result()).toEqual(['PAWL_STALE_TOKEN', 'old']);
    });

    it('a write gives up after busyMs', async () => {
      expect(await (await write(100))()).toEqual(['PAWL_FENCE_BUSY', 'old']);
    });
  });
});
