import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { Bench, Running } from '../cli/cli.ts';

const bench = new Bench();
const program = fileURLToPath(new URL('./process-child.ts', import.meta.url));

function start(...args: string[]): Running {
  const flags = ['--conditions=pawl-source'];
  const child: ChildProcess = spawn(process.execPath, [...flags, program, ...args]);
  onTestFinished(() => void child.kill('SIGKILL'));
  return new Running(child);
}

describe('a program without global error handlers', () => {
  it('C6: does not crash on a lost lease, and learns of it from the signal and from withLock', async () => {
    const { code, stdout, stderr } = await start('lost').ended;
    expect(stdout.trim().split('\n')).toEqual([
      'aborted PAWL_LEASE_AT_RISK',
      'work done',
      'rejected PAWL_LEASE_LOST',
    ]);
    expect(code).toBe(7);
    // A client without a log prints its entries, but Node must report nothing.
    expect(stderr).toMatch(/^(pawl: .*\n)+$/);
  });

  it('C3: keeps running while its callback only waits for the lease’s signal', async () => {
    const holder = start('wait', bench.db);
    await holder.prints('ready');
    // Time enough for a process to end if nothing keeps it running.
    await new Promise((resolve) => setTimeout(resolve, 500));
    const { holders } = JSON.parse((await bench.run('inspect', 'x', '--json')).stdout);
    expect(await bench.run('break', 'x', '--token', holders[0].token, '--reason', 'test')).toMatchObject({
      code: 0,
    });
    expect(await holder.ended).toMatchObject({ code: 0, stdout: 'ready\ntold to stop\n' });
  });

  it('C2: exits after its callback despite a renewal in flight, and sends no further renewal', async () => {
    const { code, stdout } = await start('late').ended;
    expect([code, stdout]).toEqual([0, 'released\nrenewed since: 0\n']);
  });
});

describe('SIGTERM', () => {
  it('L1: a program that closes its client in the handler frees its locks before their TTL', async () => {
    const holder = start('stop', bench.db);
    await holder.prints('ready');
    const engine = await sqliteEngine({ path: bench.db });
    const pawl = open(engine);
    const waits = ['x', 'y', 'z'].map((name) => pawl.acquire(name));
    holder.child.kill('SIGTERM');
    const leases = await Promise.all(waits);
    expect(leases.every((lease) => lease.held)).toBe(true);
    expect(await holder.ended).toMatchObject({ code: 0, stdout: 'ready\nclosed\n' });
    await pawl.close();
    await engine.close();
  });

  it('L1: pawl run releases its lock on SIGTERM, however long its TTL', async () => {
    const holder = bench.start(['run', 'x', '--ttl', '10m', '--', 'sh', '-c', 'echo ready; exec sleep 600']);
    await holder.prints('ready');
    const waiter = bench.start(['run', 'x', '--', 'echo', 'next']);
    await bench.untilWaiting('x');
    holder.child.kill('SIGTERM');
    expect((await holder.ended).code).toBe(143);
    expect(await waiter.ended).toMatchObject({ code: 0, stdout: 'next\n' });
  });

  it.each(['0', '-0', '-1', '0.4', '9007199254740992', '1e300', 'null'])(
    'L1: pawl run rejects a TTL of %s without running the command',
    async (ttl) => {
      const { code, stdout } = await bench.run('run', 'x', `--ttl=${ttl}`, '--', 'echo', 'ran');
      expect([code, stdout]).toEqual([64, '']);
    },
  );
});
