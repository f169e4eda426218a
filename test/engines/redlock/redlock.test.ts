import type { Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as engine from '../../../src/engines/redlock/index.ts';
import { Fence, StaleTokenError } from '../../../src/fences/index.ts';
import { SystemClock, sleep, systemClock } from '../../../src/runtime/clock.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { runDocumented } from '../../support/servers/server-tools.ts';
import {
  acquire,
  connect,
  expire,
  kill,
  locks,
  newName,
  onEach,
  redis,
  revive,
  servers,
  setCounters,
  startAll,
  stopAll,
  TTL_MS,
  taken,
  through,
  tryAcquire,
} from './redlock-servers.ts';

function failure(code: string, more: object = {}) {
  return expect.objectContaining({ code: `PAWL_${code}`, ...more });
}

/** A clock whose wall time can be set. */
class SteppedClock extends SystemClock {
  stepMs = 0;
  override wallMs(): number {
    return super.wallMs() + this.stepMs;
  }
}

describe.skipIf(!haveRedis())('Redlock over five Redis', () => {
  beforeAll(startAll, 60_000);
  afterEach(revive, 60_000);
  afterAll(stopAll);

  it('C1: counts the TTL from the start of the acquire, however slowly the servers respond', async () => {
    // An acquire has two steps, which together take at least 200 ms here.
    const lease = await tryAcquire(newName(), { clients: through(() => sleep(systemClock, 100)) });
    // Redlock allows 1% for clock drift.
    expect(lease.remainingMs).toBeLessThan(0.99 * TTL_MS - 150);
  });

  it('rejects a name that was built from a missing value, unless any name is allowed', async () => {
    for (const call of [acquire, tryAcquire])
      await expect(call('order:undefined')).rejects.toThrow('allowAnyName');
    const lease = await locks({ allowAnyName: true }).acquire('order:undefined', { ttlMs: TTL_MS });
    expect(lease.token).toBeGreaterThan(0n);
  });

  it('disposing of a lost lease throws, unless the program has used its token', async () => {
    const [unfenced, fenced] = [await acquire(newName()), await acquire(newName())];
    expect(fenced.token).toBeGreaterThan(0n);
    for (const { name } of [unfenced, fenced]) await expire(name, 0, 1, 2, 3, 4);
    await expect(unfenced[Symbol.asyncDispose]()).rejects.toEqual(failure('LEASE_LOST'));
    await fenced[Symbol.asyncDispose]();
  });

  it('the documented program runs', () => {
    const urls = servers.map(({ port }) => `redis://127.0.0.1:${port}`).join(',');
    expect(runDocumented('redlock', { REDIS_URLS: urls })).toMatch(/^token \d+\n$/);
  });

  it('S1, S2: concurrent contenders all get the lock, one at a time, with increasing tokens', async () => {
    const name = newName();
    const tokens: bigint[] = [];
    let inside = 0;
    const contend = async (contender: engine.Redlock) => {
      for (let round = 0; round < 3; round += 1) {
        const lease = await contender.acquire(name, { ttlMs: TTL_MS });
        inside += 1;
        expect(inside).toBe(1);
        tokens.push(lease.token);
        await sleep(systemClock, 2);
        lease.assertHeld();
        inside -= 1;
        await lease.release();
      }
    };
    await Promise.all(Array.from({ length: 6 }, () => contend(locks({ clients: connect() }))));
    expect(tokens).toHaveLength(18);
    for (const [i, token] of tokens.entries()) expect(token).toBeGreaterThan(tokens[i - 1] ?? 0n);
    expect(await taken(name)).toBe(0);
  }, 60_000);

  it('works with the stringNumbers option of ioredis', async () => {
    const name = newName();
    const lease = await locks({ clients: connect({ stringNumbers: true }) }).acquire(name, { ttlMs: TTL_MS });
    expect(await lease.extend()).toBeGreaterThan(0);
    await lease.release();
    expect(await taken(name)).toBe(0);
  });

  it('S1: tokens increase when crashes make a different quorum grant each lease', async () => {
    const name = newName();
    let last = 0n;
    for (const absent of ['01', '34', '12', '04']) {
      await kill(...[...absent].map(Number));
      const lease = await acquire(name);
      expect(lease.token).toBeGreaterThan(last);
      last = lease.token;
      await lease.release();
      await revive();
    }
  }, 60_000);

  it('S1: tokens stay exact above 2^53 and when they gain a digit', async () => {
    for (const before of ['9', '99999', '9007199254740993', '9223372036854775000']) {
      const name = newName();
      await setCounters(name, before);
      for (const next of [1n, 2n, 3n]) {
        await using lease = await acquire(name);
        expect(lease.token).toBe(BigInt(before) + next);
      }
    }
  });

  it('S1 does not survive the loss of the counters; a fence then rejects the new holder', async () => {
    const [name, fence] = [newName(), new Fence('x')];
    await setCounters(name, '7');
    const lease = await acquire(name);
    fence.raise(lease);
    await lease.release();
    for (const client of redis) await client.del(`pawl:token:${name}`);
    await using after = await acquire(name);
    expect(() => fence.raise(after)).toThrow(StaleTokenError);
  });

  it('treats a server whose token counter is not a number as failed', async () => {
    const name = newName();
    await setCounters(name, 'abc');
    await expect(tryAcquire(name)).rejects.toEqual(failure('ENGINE_UNAVAILABLE'));
    expect(await taken(name)).toBe(0);
  });

  it('works with a minority down, and reports a majority down as unavailable rather than held', async () => {
    const name = newName();
    const unavailable = failure('ENGINE_UNAVAILABLE');
    await kill(1, 3);
    const lease = await acquire(name);
    expect(await tryAcquire(name)).toBeNull();
    expect(await lease.extend()).toBeGreaterThan(0);
    await kill(4);
    await expect(tryAcquire(name)).rejects.toEqual(unavailable);
    await expect(lease.extend()).rejects.toEqual(unavailable);
    lease.assertHeld();
    await expect(lease.release()).rejects.toEqual(unavailable);
    await lease[Symbol.asyncDispose]();
    expect(() => lease.assertHeld()).toThrow(failure('NOT_HELD'));
    await revive();
    await lease.release();
    expect(await taken(name)).toBe(0);
  }, 60_000);

  it('L5, S6: with a majority down it fails with a clear error and leaves nothing on the others', async () => {
    const name = newName();
    await kill(0, 2, 4);
    const clear = failure('ENGINE_UNAVAILABLE', { outcome: 'definite', retryable: true });
    await expect(acquire(name, { waitMs: 600_000 })).rejects.toEqual(clear);
    await expect(tryAcquire(name)).rejects.toEqual(clear);
    expect(await taken(name)).toBe(0);
  }, 60_000);

  it('S6: does not wait for hanging servers, whose late commands leave no key and lower no counter', async () => {
    const name = newName();
    await redis[0]?.set(`pawl:token:${name}`, '100');
    for (const hanging of [2, 3]) {
      const { promise: gate, resolve: openGate } = Promise.withResolvers<void>();
      const clients = through((i) => (i < hanging ? gate : undefined));
      const trying = tryAcquire(name, { clients, instanceTimeoutMs: hanging === 2 ? 10_000 : 200 });
      if (hanging === 3) await expect(trying).rejects.toEqual(failure('ENGINE_UNAVAILABLE'));
      const released = hanging === 2 ? (await trying)?.release() : undefined;
      openGate();
      await released;
      expect(await taken(name)).toBe(0);
      expect(await redis[0]?.get(`pawl:token:${name}`)).toBe('100');
    }
  });

  it('S4: releasing a lost lease throws and leaves the next holder’s lock alone, and release is idempotent', async () => {
    const name = newName();
    const first = await acquire(name);
    await expire(name, 0, 1, 2, 3, 4);
    const second = await acquire(name);
    await expect(first.release()).rejects.toEqual(failure('LEASE_LOST'));
    await expect(first.release()).rejects.toEqual(failure('LEASE_LOST'));
    await first[Symbol.asyncDispose]();
    expect(await taken(name)).toBe(5);
    second.assertHeld();
    await Promise.all([second.release(), second.release()]);
    expect(() => second.assertHeld()).toThrow(failure('NOT_HELD'));
    await expect(second.extend()).rejects.toEqual(failure('NOT_HELD'));
    expect(await taken(name)).toBe(0);
  });

  it('an abandoned lock expires after its TTL', async () => {
    const name = newName();
    const first = await acquire(name, { ttlMs: 300 });
    const second = await acquire(name);
    await expect(first.release()).rejects.toEqual(failure('LEASE_LOST'));
    expect(() => first.assertHeld()).toThrow(failure('LEASE_LOST'));
    expect(await taken(name)).toBeGreaterThanOrEqual(3);
    await second.release();
  });

  it('extend() restarts the TTL, and loses the lease permanently if a majority rejects it', async () => {
    const name = newName();
    const lease = await acquire(name);
    await onEach('PEXPIRE', name, '30000');
    const { deadline } = lease;
    await sleep(systemClock, 50);
    expect(await lease.extend()).toBeLessThanOrEqual(TTL_MS * 0.99 - 2);
    expect(lease.deadline).toBeGreaterThan(deadline + 25);
    for (const leftMs of await onEach('PTTL', name)) expect(leftMs).toBeGreaterThan(30_000);
    await expire(name, 0, 1);
    expect(await lease.extend()).toBeGreaterThan(0);
    await expire(name, 2);
    await expect(lease.extend()).rejects.toEqual(failure('LEASE_LOST'));
    expect(() => lease.assertHeld()).toThrow(failure('LEASE_LOST'));
    expect(lease.remainingMs).toBe(0);
    await expect(lease.release()).rejects.toEqual(failure('LEASE_LOST'));
    expect(await taken(name)).toBe(0);
  });

  it('S6: an acquire that times out leaves no keys behind', async () => {
    const name = newName();
    const lease = await acquire(name);
    await expire(name, 0, 1);
    await expect(acquire(name, { waitMs: 100 })).rejects.toEqual(failure('ACQUIRE_TIMEOUT'));
    await expect(acquire(name, { waitMs: 0 })).rejects.toEqual(failure('HELD'));
    expect(await taken(name)).toBe(3);
    await lease.release();
    expect(await taken(name)).toBe(0);
  });

  it('S6: an aborted acquire leaves no keys behind, even if it had just been granted', async () => {
    const name = newName();
    const cause = new Error('enough');
    const aborted = failure('ACQUIRE_ABORTED', { cause });
    await expect(acquire(name, { signal: AbortSignal.abort(cause) })).rejects.toEqual(aborted);
    const [winning, waiting] = [new AbortController(), new AbortController()];
    const clients = through(() => winning.abort(cause));
    const race = locks({ clients }).acquire(name, { ttlMs: TTL_MS, signal: winning.signal });
    await expect(race).rejects.toEqual(aborted);
    expect(await taken(name)).toBe(0);
    await using _holder = await acquire(name);
    const patient = locks({ retryDelayMs: 3_600_000 });
    setTimeout(() => waiting.abort(cause), 100);
    const wait = patient.acquire(name, { ttlMs: TTL_MS, signal: waiting.signal });
    await expect(wait).rejects.toEqual(aborted);
  });

  it('C1, C4: a lease is lost when the wall clock jumps past its TTL, and stays lost if the clock jumps back', async () => {
    const clock = new SteppedClock();
    const lease = await locks({ clock }).acquire(newName(), { ttlMs: TTL_MS });
    clock.stepMs = -TTL_MS;
    lease.assertHeld();
    for (const stepMs of [TTL_MS, 0]) {
      clock.stepMs = stepMs;
      expect(() => lease.assertHeld()).toThrow(failure('LEASE_LOST'));
    }
    await expect(lease.extend()).rejects.toEqual(failure('LEASE_LOST'));
    await expect(lease.release()).rejects.toEqual(failure('LEASE_LOST'));
  });

  it('if reaching a quorum takes longer than the TTL, acquire retries and tryAcquire throws', async () => {
    const [name, clock] = [newName(), new SteppedClock()];
    let calls = 0;
    // The clock jumps by one TTL while the first attempt confirms its token.
    const clients = through(() => {
      calls += 1;
      if (calls === 6) clock.stepMs += TTL_MS;
    });
    await expect(tryAcquire(name, { clients, clock })).rejects.toThrow(/TTL/);
    expect(await taken(name)).toBe(0);
    calls = 0;
    await using lease = await locks({ clients, clock }).acquire(name, { ttlMs: TTL_MS });
    lease.assertHeld();
    expect(calls).toBeGreaterThan(10);
  });

  it('S7: if keys expire early on a majority, two clients hold the lock, and only a fence rejects the first', async () => {
    const [name, fence] = [newName(), new Fence('x')];
    await using first = await acquire(name);
    fence.write(first, () => 'first');
    await expire(name, 0, 1, 2);
    await using second = await acquire(name);
    first.assertHeld();
    second.assertHeld();
    expect(second.token).toBeGreaterThan(first.token);
    fence.write(second, () => 'second');
    expect(() => fence.write(first, () => 'too late')).toThrow(StaleTokenError);
  });

  it('rejects invalid clients, options and lock names', async () => {
    const invalid = failure('INVALID_ARGUMENT');
    for (const clients of [[], [redis[0], redis[0]], [{}], 'x']) {
      expect(() => engine.redlock({ clients: clients as Redis[] })).toThrow(invalid);
    }
    for (const wrong of [{ retryDelayMs: 0 }, { instanceTimeoutMs: 1.5 }]) {
      expect(() => locks(wrong)).toThrow(invalid);
    }
    for (const wrong of [{ ttlMs: 0 }, { waitMs: -1 }, { signal: {} as AbortSignal }]) {
      await expect(acquire('x', wrong)).rejects.toEqual(invalid);
    }
    for (const name of ['', 'pawl:token:x']) await expect(tryAcquire(name)).rejects.toEqual(invalid);
    await expect(acquire('x', { ttlMs: 99 })).rejects.toEqual(failure('TTL_TOO_SHORT', { minTtlMs: 100 }));
  });
});
