import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PREVIOUS } from '../../releases/release.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { withScriptsChanged } from './changed-scripts.ts';
import { disconnectLater, LONG, PATIENT, SUSPENDED, startRedis, witnessOn } from './losing-redis.ts';

/** A holder, and a rival that has used the store before. */
async function withHolder(options = {}) {
  const redis = await startRedis(options);
  const [holder, rival] = [await redis.connect(), await redis.connect()];
  await rival.withLock('other', LONG, () => {});
  return { redis, holder, rival };
}

describe.skipIf(!haveRedis())('after Redis has lost data', () => {
  it.each([
    ['FLUSHDB', ({ admin }) => admin.flushdb()],
    ['FLUSHALL, twice', ({ admin }) => admin.multi().flushall().flushall().exec()],
    ['a deletion of its keys', async ({ admin }) => admin.del(await admin.keys('*'))],
  ])('S2: nobody gets a held lock after %s, not even a client that starts later', async (_, lose) => {
    const { redis, holder, rival } = await withHolder();
    await holder.acquire('invoice', LONG);
    rival.age(31_000);
    await lose(redis);
    const calls = [1000, 2000, LONG.ttlMs].map((ttlMs) =>
      rival.acquire('invoice', { ttlMs }).catch((error) => error),
    );
    expect(await Promise.all(calls)).toMatchObject([SUSPENDED, SUSPENDED, SUSPENDED]);
    await expect((await redis.connect()).tryAcquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('S2: a second flush does not end the wait', async () => {
    const { redis, rival } = await withHolder();
    rival.age(31_000);
    for (const ttlMs of [20_000, 21_000]) {
      await redis.admin.flushdb();
      await expect(rival.acquire('invoice', { ttlMs })).rejects.toMatchObject(SUSPENDED);
    }
  });

  it('S2: each empty restart counts, however soon after the start of the client', async () => {
    const { redis, rival } = await withHolder();
    for (let i = 0; i < 2; i += 1) {
      await redis.restart();
      await expect(rival.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
    }
  });

  it('S2: a standby that has only read the store grants nothing after an empty restart', async () => {
    const redis = await startRedis();
    const [holder, standby] = [await redis.connect(), await redis.connect()];
    await standby.inspect('invoice');
    await holder.acquire('invoice', LONG);
    await redis.restart();
    await expect(standby.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
  });

  it.each([
    ['before', true],
    ['after', false],
  ])(
    'S2: a client that has only connected, %s the first lock, grants nothing after an empty restart',
    async (_, isEarly) => {
      const redis = await startRedis();
      const early = isEarly && (await redis.connect());
      await (await redis.connect()).acquire('invoice', LONG);
      const web = early || (await redis.connect());
      await redis.restart();
      await expect(web.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
    },
  );

  it('S2, L5: a client whose first call after a loss is a read gets its response, and grants nothing', async () => {
    const redis = await startRedis();
    await (await redis.connect()).acquire('invoice', LONG);
    const web = await redis.connect();
    await redis.restart();
    expect((await web.inspect('invoice')).holders).toEqual([]);
    await expect(web.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
  });

  it('S2: the scripts suspend a store whose math.max rejects strings, as that of Lua 5.4 does', async () => {
    const redis = await startRedis();
    const strict = `local function strict(f)
      return function(a, b) assert(type(a) == 'number' and type(b) == 'number', 'got a string') return f(a, b) end
    end
    local math = { max = strict(math.max), min = strict(math.min), floor = math.floor, huge = math.huge }\n`;
    const pawl = await witnessOn(withScriptsChanged(redis.client(), (script) => strict + script));
    await pawl.withLock('invoice', LONG, () => {});
    for (const lose of [redis.promote, redis.restart]) {
      await lose();
      await expect(pawl.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
    }
  });

  it('S2: a renewal of the holder protects it from a client that starts later', async () => {
    const { redis, holder } = await withHolder();
    const lease = await holder.acquire('invoice', { ttlMs: 9000 });
    await redis.restart();
    await expect.poll(() => lease.signal.aborted, PATIENT).toBe(true);
    await expect((await redis.connect()).acquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('S2: a restart from a snapshot grants nothing, to a new client or to a session in the snapshot', async () => {
    const { redis, holder, rival } = await withHolder();
    await rival.acquire('keeps the session', LONG);
    await redis.admin.save();
    await holder.acquire('invoice', LONG);
    await redis.restart();
    await expect(rival.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
    await expect((await redis.connect()).acquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('J1: a job that is in the snapshot keeps its lease, and records its result during the wait', async () => {
    const { redis, holder, rival } = await withHolder();
    const run = await holder.oncePer('report', new Date('2026-01-31'), async () => {
      await redis.admin.save();
      await redis.restart();
      await expect(rival.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
    });
    expect(run.ran).toBe(true);
    expect((await rival.inspect('report')).holders).toEqual([]);
  });

  it('L1: locks return once the longest TTL is over', async () => {
    const redis = await startRedis();
    const pawl = await redis.connect();
    const use = () => pawl.withLock('invoice', { ttlMs: 3000 }, () => Date.now()).catch(() => undefined);
    await use();
    const lostAtMs = Date.now();
    await redis.restart();
    await expect.poll(use, PATIENT).toBeGreaterThanOrEqual(lostAtMs + 3000);
    expect(await redis.admin.hget('{pawl}:state', 'longest')).toBe('3000');
  });

  it('L1: a very long TTL causes a wait of at most 45 seconds', async () => {
    const redis = await startRedis();
    const pawl = await redis.connect();
    await pawl.withLock('invoice', { ttlMs: 3_600_000 }, () => {});
    await redis.restart();
    await expect(pawl.acquire('invoice')).rejects.toThrow(/expired, in ([1-3]\d|4[0-5]) s/);
  });

  it.each([
    ['an empty restart', false],
    ['a restart from a snapshot', true],
  ])(
    'S2, U3: a holder of the previous release is safe after %s, even if that release writes first',
    async (_, isSaved) => {
      const redis = await startRedis();
      const old = await (await PREVIOUS.load('pawl')).connect(redis.client(), { log() {} });
      onTestFinished(() => old.close({ drainMs: 0 }));
      await old.withLock('other', LONG, () => {});
      const rival = await redis.connect();
      await rival.acquire('keeps the session', { ttlMs: 20_000 });
      if (isSaved) await redis.admin.save();
      await old.acquire('invoice', LONG);
      await redis.restart();
      await expect(old.tryAcquire('other', LONG)).rejects.toMatchObject({ suspendedMs: expect.any(Number) });
      await expect(rival.acquire('invoice', { ttlMs: 20_000 })).rejects.toThrow(
        /expired, in (2[1-9]|[34]\d) s/,
      );
    },
  );
});

describe.skipIf(!haveRedis())('nobody waits', () => {
  it('after a restart with an append-only file, which keeps the locks (docs/databases/redis.md)', async () => {
    const { redis, holder, rival } = await withHolder({ persistent: true });
    await holder.acquire('invoice', LONG);
    await redis.restart();
    expect(await rival.tryAcquire('invoice')).toBeNull();
    await rival.acquire('other');
  });

  it('for the first lock of a client that has connected to a new store long before', async () => {
    const redis = await startRedis();
    const pawl = await redis.connect();
    expect(await redis.admin.keys('*')).toEqual([]);
    pawl.age(60_000);
    await pawl.acquire('invoice');
  });

  it('if users of whom only one may call INFO share a server that has once loaded a snapshot', async () => {
    const redis = await startRedis();
    await redis.admin.set('unrelated', '1');
    await redis.admin.save();
    await redis.restart();
    await redis.admin.acl('SETUSER', 'blind', 'on', 'nopass', '~*', '+@all', '-info');
    const login = { username: 'blind', password: 'dummy', enableReadyCheck: false };
    const blind = disconnectLater(new Redis({ host: '127.0.0.1', port: redis.port, ...login }));
    const clients = [await redis.connect(), await witnessOn(blind)];
    for (let i = 0; i < 6; i += 1) await clients[i % 2].withLock('invoice', LONG, () => {});
  });

  it('at the first call after an empty restart that is longer ago than the TTL', async () => {
    const redis = await startRedis();
    const pawl = await redis.connect();
    await pawl.withLock('invoice', { ttlMs: 2000 }, () => {});
    await redis.restart();
    await sleep(4100);
    await pawl.acquire('invoice', { ttlMs: 2000 });
  });

  it('in tests that share a client and flush Redis, even if few of them take locks', async () => {
    const { redis, rival } = await withHolder();
    for (const testsWithoutLocks of [0, 0, 60, 0]) {
      for (let i = 0; i <= testsWithoutLocks; i += 1) {
        await redis.admin.flushdb();
        rival.age(1000);
      }
      await rival.acquire('invoice', LONG);
    }
  });

  it('in tests that share a client and delete its keys, even after a slow one', async () => {
    const { redis, rival } = await withHolder();
    for (const tookMs of [1000, 1000, 1000, 40_000]) {
      rival.age(tookMs);
      await redis.admin.del(await redis.admin.keys('*'));
      await rival.acquire('invoice', LONG);
    }
  });

  it('in slow tests that each create a client, as the error advises', async () => {
    const redis = await startRedis();
    for (let i = 0; i < 2; i += 1) {
      await redis.admin.flushall();
      const pawl = await redis.connect();
      await pawl.acquire('invoice', LONG);
      pawl.age(60_000);
      await pawl.close({ drainMs: 0 });
    }
  });
});
