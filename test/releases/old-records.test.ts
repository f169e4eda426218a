import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { decodeLock, encodeLock } from '../../src/core/records.ts';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { LIVE_TTL_MS } from './dumps/dump.ts';
import { readSaved } from './saved.ts';

/** Copies the saved records of a situation into a store. The copies have the same versions, and each of their sessions is alive. */
async function storedBy4c317ed(situation: string) {
  const saved = readSaved('records', '4c317ed').facts[situation];
  const { made } = saved;
  const entries = saved.entries.map((entry) => ({ ...entry, version: BigInt(entry.version) }));
  const engine = memoryEngine({ store: new MemoryStore() });
  for (const { key } of entries)
    if (key.startsWith('req/')) await engine.openSession(key.split('/')[1], LIVE_TTL_MS);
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

describe('records written by 4c317ed', () => {
  it('U2, S2: locks, shared locks and permits keep their holders, tokens and waiters', async () => {
    const { pawl, made, endHolder } = await storedBy4c317ed('held');
    expect((await Array.fromAsync(pawl.list(''))).map(({ name }) => name)).toEqual([
      'held',
      'pool',
      'shared',
    ]);
    expect(await pawl.inspect('held')).toMatchObject({ holders: [{ token: BigInt(made) }], waiting: 1 });
    expect(await pawl.tryAcquire('held')).toBeNull();
    expect(await pawl.tryAcquire('shared')).toBeNull();
    expect(await pawl.tryAcquire('shared', { mode: 'shared' })).not.toBeNull();
    expect((await pawl.semaphore('pool', 2).tryAcquire()).slot).toBe(1);
    expect(await pawl.semaphore('pool', 2).tryAcquire()).toBeNull();

    await endHolder('held');
    expect(await pawl.tryAcquire('held')).toBeNull();
    const { holders, waiting } = await pawl.inspect('held');
    expect([holders[0].token > BigInt(made), waiting]).toEqual([true, 0]);
    await endHolder('held');
    expect((await pawl.acquire('held')).token).toBeGreaterThan(holders[0].token);
  });

  it('U2, L1: a lock-delay starts when the holder’s session ends, and then expires', async () => {
    const { pawl, endHolder } = await storedBy4c317ed('holder with a lock-delay');
    const next = pawl.acquire('a');
    await sleep(400);
    const endedAtMs = performance.now();
    await endHolder('a');
    await next;
    expect(performance.now() - endedAtMs).toBeGreaterThanOrEqual(299);
  });

  it('U2: a waiter keeps its lock-delay when it gets the lock', async () => {
    const { pawl, endHolder } = await storedBy4c317ed('waiter with a lock-delay');
    for (const lockDelay of [false, true]) {
      await endHolder('a');
      expect(await pawl.tryAcquire('a')).toBeNull();
      expect((await pawl.inspect('a')).holders).toMatchObject([{ lockDelay }]);
    }
  });

  it('U2: a lock-delay that has already started keeps blocking the lock', async () => {
    const { pawl, endHolder } = await storedBy4c317ed('running lock-delay');
    expect(await pawl.tryAcquire('a')).toBeNull();
    expect((await pawl.inspect('a')).holders).toMatchObject([{ lockDelay: true }]);
    await endHolder('a');
    expect(await pawl.tryAcquire('a')).not.toBeNull();
  });

  it('U2: the last forced release of a free lock is shown, until there is a later one', async () => {
    const { pawl, engine } = await storedBy4c317ed('broken');
    expect(await engine.list('', 10)).toMatchObject([{ key: 'broken/a' }]);
    expect((await pawl.inspect('a')).lastBreak.reason).toBe('it hangs');
    await pawl.breakLock('a', { token: (await pawl.acquire('a')).token, reason: 'again' });
    expect((await pawl.inspect('a')).lastBreak.reason).toBe('again');
  });

  it('U2: exported leases are resumed, with their resources and their lock-delay', async () => {
    const { pawl, made, endHolder } = await storedBy4c317ed('exported');
    const leases = await Promise.all(made.map((text) => pawl.resume(text)));
    expect(leases.map(({ resource }) => resource)).toEqual(['a', 'permit 0 of pool']);
    await endHolder('a');
    expect(await pawl.tryAcquire('a')).toBeNull();
  });
});

describe('format numbers', () => {
  const free = { permits: null, holders: [], nextTicket: 0, waiting: 0, nextShared: 0 };

  it('U2: a lock record stores its format, and a newer format is rejected', () => {
    expect(JSON.parse(encodeLock(free)).format).toBe(2);
    expect(() => decodeLock('lock/a', JSON.stringify({ ...free, format: 3 }), 1n)).toThrow(/has format 3/);
  });

  it('U2: an exported lease may have a higher revision, but not a higher format', async () => {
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
