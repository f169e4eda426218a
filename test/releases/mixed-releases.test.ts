import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { haveProgram } from '../support/servers/server-tools.ts';
import { PREVIOUS, ROOT } from './release.ts';
import { type Code, TODAY } from './stores.ts';

const HOURLY = { everyMs: 3_600_000 };
const run = promisify(execFile);
const folderOf = (code: Code) => (code === TODAY ? ROOT : PREVIOUS.folder);

async function serverOf(code: Code, given?: unknown): Promise<string> {
  const engine = given ?? (await code.load('pawl/engines/memory')).memoryEngine();
  const server = await (await code.load('pawl/server')).serve({
    engine,
    port: 0,
    graceMs: 50,
    log: () => {},
  });
  onTestFinished(() => server.close());
  return server.url;
}

async function clientOf(code: Code, where: string | string[]) {
  const pawl = await (await code.load('pawl')).connect(where);
  onTestFinished(() => pawl.close());
  return pawl;
}

describe.each([
  [PREVIOUS, TODAY],
  [TODAY, PREVIOUS],
])('a client of %s beside %s', (own, other) => {
  describe.each([
    ['through its server', () => serverOf(other)],
    ['in the same store', async () => newPath()],
  ])('%s', (way, place) => {
    async function clients() {
      const where = await place();
      return [await clientOf(own, where), await clientOf(other, where)];
    }

    it('U3: receives a finish request, and can be preempted', async () => {
      const [pawl, rival] = await clients();
      const [kept, preempted] = [await pawl.acquire('kept'), await pawl.acquire('preempted')];
      expect(await rival.requestFinish('kept')).toBe(1);
      await expect.poll(() => kept.finishRequested.aborted).toBe(true);
      await rival.acquire('preempted', { preemptAfterMs: 50 });
      await expect.poll(() => preempted.signal.reason?.message).toContain('preempted it');
      expect(kept.held).toBe(true);
    });

    it('U3, C6: saves a late write with fenced: true if nobody else has the lock', async () => {
      const [pawl] = await clients();
      using db = new DatabaseSync(':memory:');
      const saved = pawl.withLock('x', { fenced: true, ttlMs: 1000 }, (lease) => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
        return lease.transaction(db, () => lease.state);
      });
      expect(await saved).toBe('lost');
    });

    it("U3: counts the other release's waiter for maxWaiters", async () => {
      const [pawl, rival] = await clients();
      const lease = await pawl.acquire('x');
      const waiting = rival.withLock('x', () => 'ran');
      await expect.poll(async () => (await pawl.inspect('x')).waiting).toBe(1);
      await expect(pawl.acquire('x', { maxWaiters: 1 })).rejects.toMatchObject({ code: 'PAWL_QUEUE_FULL' });
      await lease.release();
      expect(await waiting).toBe('ran');
    });

    it('U3, J1: shares an interval job and its failed run, unless the old release would have to read the new record', async () => {
      const [pawl, rival] = await clients();
      await expect(pawl.oncePer('job', HOURLY, () => Promise.reject('no disk'))).rejects.toBe('no disk');
      const again = rival.oncePer('job', HOURLY, expect.unreachable);
      if (other === PREVIOUS && way === 'in the same store')
        return expect(again).rejects.toMatchObject({ code: 'PAWL_STORE_VERSION' });
      expect(await again).toMatchObject({ ran: false, because: 'done' });
      expect(await Array.fromAsync(rival.jobs())).toMatchObject([
        { lastRun: { outcome: 'failed', error: 'no disk' } },
      ]);
    });

    it('U3: resumes a permit that the other release has exported', async () => {
      const [pawl, rival] = await clients();
      const lease = await rival.semaphore('pool', 1).acquire({ maxHoldMs: 60_000 });
      expect((await pawl.resume(await lease.export())).resource).toBe('permit 0 of pool');
    });
  });

  it.skipIf(!haveRedis() || !haveProgram('python3'))(
    'U3: Node and Python accept a list with servers of both releases',
    async () => {
      const redis = new RedisServer();
      onTestFinished(() => redis.stop());
      await redis.start();
      const urls: string[] = [];
      for (const code of [own, other, other]) {
        const client = new Redis({ host: '127.0.0.1', port: redis.port });
        onTestFinished(() => client.disconnect());
        const engine = await (await code.load('pawl/engines/redis')).redisEngine({ client });
        onTestFinished(() => engine.close());
        urls.push(await serverOf(code, engine));
      }
      for (const list of [urls, urls.toReversed()]) {
        expect(await (await clientOf(own, list)).withLock('x', () => 'ran')).toBe('ran');
        const env = { ...process.env, PAWL_SERVER: list.join(), PYTHONDONTWRITEBYTECODE: '1' };
        const program = 'import pawl\nwith pawl.Client().acquire("x"): print("ran")';
        const cwd = join(folderOf(own), 'clients/python');
        expect((await run('python3', ['-c', program], { cwd, env })).stdout).toBe('ran\n');
      }
    },
  );

  it("U3: pawl run holds a lock through the other release's server", async () => {
    const url = await serverOf(other);
    const pawl = [process.execPath, join(folderOf(own), 'bin/pawl.js')];
    const args = ['run', '--server', url, 'x', '--', ...pawl, 'inspect', '--server', url, '--json', 'x'];
    expect(JSON.parse((await run(pawl[0], [pawl[1], ...args])).stdout).holders).toHaveLength(1);
  });

  it.skipIf(!haveProgram('python3'))(
    "U3, S2, J1: the Python client works with the other release's server",
    async () => {
      const program = `import pawl
client = pawl.Client()
with client.acquire("x", max_waiters=5):
    try: client.acquire("x", wait=0)
    except pawl.PawlError as error: print(error.code)
with client.acquire("job", every=3600): print("ran")`;
      const env = { ...process.env, PAWL_SERVER: await serverOf(other), PYTHONDONTWRITEBYTECODE: '1' };
      const { stdout } = await run('python3', ['-c', program], {
        cwd: join(folderOf(own), 'clients/python'),
        env,
      });
      expect(stdout).toBe('PAWL_HELD\nran\n');
      expect(await (await clientOf(other, env.PAWL_SERVER)).oncePer('job', HOURLY, () => {})).toMatchObject({
        ran: false,
      });
    },
  );
});
