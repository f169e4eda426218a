import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { decodeLock, encodeLock } from '../../src/core/records.ts';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { LONG } from './old-clients.ts';
import { PREVIOUS, release } from './release.ts';

/**
 * Runs `use` with a client of 4c317ed, and copies its records into a store of today. The records are the same in every engine.
 * The copies have the same versions, and each of their sessions is alive.
 */
async function storedBy4c317ed(use) {
  const oldEngine = (await release('0.1.0', '4c317ed').load('pawl/engines/memory')).memoryEngine();
  const old = (await release('0.1.0', '4c317ed').load('pawl')).open(oldEngine);
  const made = await use(old, oldEngine);
  const entries = await oldEngine.list('', 1000);
  await old.close();
  await oldEngine.close();

  const engine = memoryEngine({ store: new MemoryStore() });
  for (const { key } of entries)
    if (key.startsWith('req/')) await engine.openSession(key.split('/')[1], LONG.ttlMs);
  for (const [version, puts] of Map.groupBy(
    entries.toSorted((a, b) => Number(a.version - b.version)),
    (each) => each.version,
  )) {
    if (version > 1n) await engine.raiseVersion(version - 1n);
    await engine.commit([{ conditions: [], alive: [], puts, deletes: [], messages: [] }]);
  }
  const pawl = open(engine);
  onTestFinished(() => pawl.close().then(() => engine.close()));
  const endHolder = async (name) => {
    const [{ value }] = await engine.list(`lock/${name}`, 1);
    await engine.endSession(JSON.parse(value).holders[0].session);
  };
  return { pawl, engine, made, endHolder };
}

async function queue(pawl, name, options) {
  pawl.acquire(name, options).catch(() => {});
  await expect.poll(async () => (await pawl.inspect(name)).waiting).toBe(1);
}

describe('records written by 0.1.0 (4c317ed)', () => {
  it('S2: locks, shared locks and permits keep their holders, tokens and waiters', async () => {
    const { pawl, made, endHolder } = await storedBy4c317ed(async (old) => {
      const { token } = await old.acquire('held', LONG);
      await queue(old, 'held', { ttlMs: 500_000 });
      await old.acquire('shared', { ...LONG, mode: 'shared' });
      await old.semaphore('pool', 2).acquire(LONG);
      return token;
    });
    expect((await Array.fromAsync(pawl.list(''))).map(({ name }) => name)).toEqual([
      'held',
      'pool',
      'shared',
    ]);
    expect(await pawl.inspect('held')).toMatchObject({ holders: [{ token: made }], waiting: 1 });
    expect(await pawl.tryAcquire('held')).toBeNull();
    expect(await pawl.tryAcquire('shared')).toBeNull();
    expect(await pawl.tryAcquire('shared', { mode: 'shared' })).not.toBeNull();
    expect((await pawl.semaphore('pool', 2).tryAcquire()).slot).toBe(1);
    expect(await pawl.semaphore('pool', 2).tryAcquire()).toBeNull();

    await endHolder('held');
    expect(await pawl.tryAcquire('held')).toBeNull();
    const { holders, waiting } = await pawl.inspect('held');
    expect([holders[0].token > made, waiting]).toEqual([true, 0]);
    await endHolder('held');
    expect((await pawl.acquire('held')).token).toBeGreaterThan(holders[0].token);
  });

  it('L1: a lock-delay starts when the holder’s session ends, and then expires', async () => {
    const { pawl, endHolder } = await storedBy4c317ed((old) =>
      old.acquire('a', { ...LONG, lockDelayMs: 300 }),
    );
    const next = pawl.acquire('a');
    await sleep(400);
    const endedAtMs = performance.now();
    await endHolder('a');
    await next;
    expect(performance.now() - endedAtMs).toBeGreaterThanOrEqual(299);
  });

  it('a waiter keeps its lock-delay when it gets the lock', async () => {
    const { pawl, endHolder } = await storedBy4c317ed(async (old) => {
      await old.acquire('a', LONG);
      await queue(old, 'a', { ttlMs: 500_000, lockDelayMs: 50_000 });
    });
    for (const lockDelay of [false, true]) {
      await endHolder('a');
      expect(await pawl.tryAcquire('a')).toBeNull();
      expect((await pawl.inspect('a')).holders).toMatchObject([{ lockDelay }]);
    }
  });

  it('a lock-delay that has already started keeps blocking the lock', async () => {
    const { pawl, endHolder } = await storedBy4c317ed(async (old, engine) => {
      await old.acquire('a', { ...LONG, lockDelayMs: 50_000 });
      await engine.endSession((await engine.list('req/', 1))[0].key.split('/')[1]);
      await expect.poll(async () => (await old.inspect('a')).holders[0].lockDelay).toBe(true);
    });
    expect(await pawl.tryAcquire('a')).toBeNull();
    expect((await pawl.inspect('a')).holders).toMatchObject([{ lockDelay: true }]);
    await endHolder('a');
    expect(await pawl.tryAcquire('a')).not.toBeNull();
  });

  it('the last forced release of a free lock is shown, until there is a later one', async () => {
    const { pawl } = await storedBy4c317ed(async (old, engine) => {
      await old.breakLock('a', { token: (await old.acquire('a')).token, reason: 'it hangs' });
      await old.close();
      expect((await engine.list('', 10)).map(({ key }) => key)).toEqual(['broken/a']);
    });
    expect((await pawl.inspect('a')).lastBreak.reason).toBe('it hangs');
    await pawl.breakLock('a', { token: (await pawl.acquire('a')).token, reason: 'again' });
    expect((await pawl.inspect('a')).lastBreak.reason).toBe('again');
  });

  it('exported leases are resumed, with their resources and their lock-delay', async () => {
    const { pawl, made, endHolder } = await storedBy4c317ed(async (old) => [
      await (await old.acquire('a', { ...LONG, lockDelayMs: 50_000 })).export(),
      await (await old.semaphore('pool', 2).acquire(LONG)).export(),
    ]);
    const leases = await Promise.all(made.map((text) => pawl.resume(text)));
    expect(leases.map(({ resource }) => resource)).toEqual(['a', 'permit 0 of pool']);
    await endHolder('a');
    expect(await pawl.tryAcquire('a')).toBeNull();
  });
});

describe('format numbers', () => {
  const free = { permits: null, holders: [], nextTicket: 0, waiting: 0, nextShared: 0 };

  it('a lock record stores its format, and a newer format is rejected', () => {
    expect(JSON.parse(encodeLock(free)).format).toBe(2);
    expect(() => decodeLock('lock/a', JSON.stringify({ ...free, format: 3 }), 1n)).toThrow(/has format 3/);
  });

  it.each([release('0.1.0', 'e9f8702'), PREVIOUS])(
    'release %s reads this release’s records and exported leases',
    async (release) => {
      const engine = memoryEngine();
      const [pawl, previous] = [open(engine), await (await release.load('pawl')).connect(engine)];
      const lease = await pawl.semaphore('pool', 1).acquire();
      expect((await previous.resume(await lease.export())).resource).toBe('permit 0 of pool');
      await pawl.close();
      await previous.close();
    },
  );

  it('an exported lease may have a higher revision, but not a higher format', async () => {
    const pawl = open(memoryEngine());
    onTestFinished(() => pawl.close());
    const text = await (await pawl.acquire('a')).export();
    const fields = JSON.parse(Buffer.from(text.slice('pawl1.'.length), 'base64url').toString());
    expect(fields.revision).toBe(2);
    const later = Buffer.from(JSON.stringify({ ...fields, revision: 3, more: true })).toString('base64url');
    await expect(pawl.resume(`pawl2.${later}`)).rejects.toThrow(/upgrade Pawl/);
    expect((await pawl.resume(`pawl1.${later}`)).name).toBe('a');
  });
});
