import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { ask, client, running } from '../server/setup.ts';

const AHEAD = 9_000_000_000_000_000n;
const BEHIND = /lock store is behind the fence.*pawl token-floor --db STORE --from/;
const BLAME = /behind|token-floor/;

function fenceAt(token: bigint) {
  const db = new DatabaseSync(':memory:');
  sqliteFence(db).raise('x', token);
  return db;
}

const failure = (promise: Promise<unknown>) => promise.then(expect.unreachable, (error) => error);

describe.each(['a store', 'a server'])('with %s, a fence whose token is ahead of the lock store', (kind) => {
  async function setUp() {
    const store = new MemoryStore();
    const { url } = (await running({ engine: memoryEngine({ store }) })).server;
    return { url, store, pawl: await client(kind === 'a store' ? memoryEngine({ store }) : url) };
  }

  it.each(
    Object.entries({
      'pawl.transaction': (pawl, db) => pawl.transaction('x', db, () => {}),
      'lease.transaction': async (pawl, db) => (await pawl.acquire('x')).transaction(db, () => {}),
      'several locks': async (pawl, db) => (await pawl.acquireAll(['a', 'x'])).transaction(db, () => {}),
      'a fence by hand in withLock': (pawl, db) =>
        pawl.withLock('x', (lease) => sqliteFence(db).raise('x', lease)),
      'a job': (pawl, db) => pawl.oncePer('x', { exactly: 1 }, (lease) => sqliteFence(db).raise('x', lease)),
    }),
  )('makes %s report that the store is behind, and suggest token-floor', async (_, write) => {
    const error = await failure(write((await setUp()).pawl, fenceAt(AHEAD)));
    expect(error).toMatchObject({ code: 'PAWL_STALE_TOKEN', highest: AHEAD });
    expect(error.message).toMatch(BEHIND);
    expect(error.stack).toMatch(BEHIND);
  });

  it('is also diagnosed in a synchronous fence’s error once the store has confirmed it', async () => {
    const [{ pawl }, db] = [await setUp(), fenceAt(AHEAD)];
    await failure(pawl.transaction('x', db, () => {}));
    const lease = await pawl.acquire('x');
    expect(() => sqliteFence(db).raise('x', lease)).toThrow(BEHIND);
  });

  it('shows as one dashboard warning for all affected locks, and as a gauge', async () => {
    const [{ pawl, url }, db] = [await setUp(), fenceAt(AHEAD)];
    sqliteFence(db).raise('y', AHEAD + 5n);
    for (const name of ['x', 'y', 'x']) await failure(pawl.transaction(name, db, () => {}));
    expect((await ask(url, 'GET', '/v1/overview')).body).toMatchObject({
      needAttention: 2,
      warnings: [{ locks: 2, trouble: { kind: 'behind' } }],
    });
    expect((await ask(url, 'GET', '/v1/timeline?lock=x')).body.troubles).toMatchObject([
      { kind: 'behind', highest: String(AHEAD) },
    ]);
    expect((await ask(url, 'GET', '/metrics')).body.text).toContain('\npawl_store_behind_locks 2\n');
  });

  it('is not diagnosed when two locks merely write to the same resource', async () => {
    const { pawl, store } = await setUp();
    const lease = await pawl.acquire('x');
    const db = fenceAt((await pawl.acquire('other')).token);
    expect((await failure(lease.transaction(db, () => {}))).message).toMatch(/still held\. Another lock/);
    expect(store.list('behind/', 1)).toEqual([]);
  });
});

describe('a lease that is lost, although its client does not know yet', () => {
  it.each([
    ['the token of a later holder', (later) => later.token],
    ['a token far ahead', () => AHEAD],
  ])('is never blamed on the store, with %s in the fence', async (_, highestOf) => {
    const store = new MemoryStore();
    const deaf = Object.assign(memoryEngine({ store }), { subscribe: () => () => {} });
    const [pawl, other] = [await client(deaf), await client(memoryEngine({ store }))];
    const lease = await pawl.acquire('x', { ttlMs: 600_000 });
    // Wait for the one read with which the node catches up on events from before its subscription.
    await new Promise((resolve) => setTimeout(resolve, 300));
    await other.breakLock('x', { token: lease.token, reason: 'stuck' });
    const db = fenceAt(highestOf(await other.acquire('x')));
    expect(lease.held).toBe(true);
    const { message } = await failure(lease.transaction(db, () => {}));
    expect(message).toContain('a later holder');
    expect(message).not.toMatch(BLAME);
    expect(store.list('behind/', 1)).toEqual([]);
  });

  it('is not blamed on the store if the store is unreachable', async () => {
    const faults = new MemoryFaults();
    const lease = await (await client(memoryEngine({ faults }))).acquire('x');
    faults.unreachable = true;
    expect((await failure(lease.transaction(fenceAt(AHEAD), () => {}))).message).not.toMatch(BLAME);
    faults.unreachable = false;
  });
});
