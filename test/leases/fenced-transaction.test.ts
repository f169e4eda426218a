import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { memoryFence, nodeFence } from '../../src/fences/http/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import type { FencedDatabase } from '../../src/fences/transaction.ts';
import type { Lease } from '../../src/leases/lease.ts';
import { World } from '../client/world.ts';

const code = (value: string) => expect.objectContaining({ code: value });
const stale = code('PAWL_STALE_TOKEN');
const usage = code('PAWL_FENCE_USAGE');

function database(): DatabaseSync {
  const db = new DatabaseSync(':memory:');
  db.exec('CREATE TABLE note (text TEXT)');
  onTestFinished(() => db.close());
  return db;
}

const write = (text: string) => (db: DatabaseSync) => {
  db.prepare('INSERT INTO note VALUES (?)').run(text);
  return text;
};
const notes = (db: DatabaseSync) =>
  db
    .prepare('SELECT text FROM note ORDER BY rowid')
    .all()
    .map(({ text }) => text);

/** All ways to write with a lease. Each of these writes must be refused before it starts. */
const allWriteMethods = (lease: Lease) => [
  () => lease.transaction(database(), () => expect.unreachable()),
  () => lease.writeFile('never-written', 'x'),
  () => lease.fetch('http://127.0.0.1:1'),
];

/** Two clients. The first client holds the lock `name`, until the second client takes it away. */
async function twoHolders(name: string) {
  const world = new World();
  const [a, b] = [world.process(), world.process()];
  a.faults.onMessage = () => 0;
  const late = await a.pawl.acquire(name);
  await b.pawl.breakLock(name, { token: late.token, reason: 'test' });
  return { world, pawl: b.pawl, late, next: await b.pawl.acquire(name) };
}

describe('a transaction under a lease', () => {
  it('S7, S8: checks the token first, so a stale holder’s callback never runs', async () => {
    const { late, next } = await twoHolders('invoice:42');
    const db = database();
    expect(await late.transaction(db, write('first'))).toBe('first');
    expect(await next.transaction(db, (tx) => notes(tx))).toEqual(['first']);
    let ran = false;
    const tooLate = late.transaction(db, () => {
      ran = true;
    });
    await expect(tooLate).rejects.toThrow(stale);
    expect(ran).toBe(false);
  });

  it('rolls back and rethrows if the callback throws', async () => {
    const { pawl } = new World().process();
    const db = database();
    const mine = new Error('mine');
    const failing = pawl.transaction('x', db, (tx) => {
      write('lost')(tx);
      throw mine;
    });
    await expect(failing).rejects.toBe(mine);
    expect(notes(db)).toEqual([]);
  });

  it('rejects an async callback on SQLite, and keeps none of its writes', async () => {
    const { pawl } = new World().process();
    const db = database();
    const written: string[] = [];
    const later = async (tx: DatabaseSync) => {
      await null;
      written.push(write('late')(tx));
    };
    await expect(pawl.transaction('x', db, later as () => unknown)).rejects.toThrow(usage);
    // This function is not declared as `async`. Only its result shows that it is asynchronous.
    const hidden = (tx: DatabaseSync): unknown => {
      write('undone')(tx);
      return Promise.reject(new Error('nobody hears of it'));
    };
    await expect(pawl.transaction('x', db, hidden)).rejects.toThrow(usage);
    expect(written).toEqual([]);
    expect(notes(db)).toEqual([]);
  });

  it('S7: fences each semaphore permit as a separate resource, even after export and resume', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const pool = a.pawl.semaphore('pool', 2);
    const db = database();
    const [low, high] = [await pool.acquire(), await pool.acquire()];
    await high.transaction(db, write('high'));
    await low.transaction(db, write('low'));
    const resumed = await b.pawl.resume(await low.export());
    expect(resumed.resource).toBe('permit 0 of pool');
    await resumed.transaction(db, write('resumed'));
    expect(notes(db)).toEqual(['high', 'low', 'resumed']);
    expect((await a.pawl.acquire('pool 2')).resource).toBe('pool 2');
  });

  it('S7: is rejected if the token of any lock in a list is stale', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    a.faults.onMessage = () => 0;
    const db = database();
    const both = await a.pawl.acquireAll(['b', 'a']);
    await both.transaction(db, write('both'));
    await b.pawl.breakLock('b', { token: both.tokens.get('b') ?? 0n, reason: 'test' });
    await b.pawl.transaction('b', db, write('b alone'));
    await expect(both.transaction(db, write('late'))).rejects.toThrow(stale);
    expect(notes(db)).toEqual(['both', 'b alone']);
  });

  it('is rejected after the release, as are writeFile and fetch', async () => {
    const { pawl } = new World().process();
    const released = await pawl.acquire('x');
    await released.release();
    for (const writing of allWriteMethods(released))
      await expect(writing()).rejects.toThrow(code('PAWL_NOT_HELD'));
  });

  it('S7: is rejected if the lease is known to be lost, even before the next holder has used the fence', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const db = database();
    const lost = await a.pawl.acquire('total', { ttlMs: 300 });
    const lostSet = await a.pawl.acquireAll(['b', 'a'], { ttlMs: 300 });
    a.faults.unreachable = true;
    await world.advance(1000);
    await b.pawl.acquire('total');
    const refused = expect.objectContaining({ code: 'PAWL_LEASE_LOST', retryable: true });
    for (const writing of allWriteMethods(lost)) await expect(writing()).rejects.toThrow(refused);
    await expect(lostSet.transaction(db, write('late'))).rejects.toThrow(refused);
    expect(notes(db)).toEqual([]);
  });

  it('S7: with fenced: true, is allowed after a loss if the lock is free and the fence accepts the token', async () => {
    const world = new World();
    const { pawl, faults, clock } = world.process();
    const db = database();
    const settings = { ttlMs: 300, fenced: true };
    const working = pawl.withLock('x', settings, async (lease) => {
      faults.unreachable = true;
      await new Promise<void>((resolve) => void clock.setTimer(1000, resolve));
      faults.unreachable = false;
      expect(lease.state).toBe('lost');
      return lease.transaction(db, write('x'));
    });
    expect(await world.settle(working)).toBe('x');
    expect(notes(db)).toEqual(['x']);
  });

  it('stores tokens in the table that the `table` option names', async () => {
    const { pawl } = new World().process();
    const db = database();
    const lease = await pawl.acquire('x');
    await lease.transaction(db, write('x'), { table: 'tokens' });
    expect(db.prepare('SELECT resource, token FROM tokens').all()).toMatchObject([{ resource: 'x' }]);
    const wrong = { schema: 'tokens' } as { table?: string };
    await expect(lease.transaction(db, write('x'), wrong)).rejects.toThrow('one of these: table');
  });

  it.each([
    ['an address', 'postgres://127.0.0.1'],
    ['nothing', undefined],
    ['null', null],
    // A data source may use another connection for each statement, so Pawl cannot use it for a transaction.
    ['a data source', { query: () => {}, connect: () => {} }],
    ['a pool of mysql2 with callbacks', { getConnection: () => {}, query: () => {}, promise: () => {} }],
  ])('explains which database clients are supported if it is given %s', async (_what, db) => {
    const { pawl } = new World().process();
    const refused = pawl.transaction('x', db as unknown as FencedDatabase, () => []);
    await expect(refused).rejects.toThrow(/These libraries work: Prisma, .* node:sqlite|uses callbacks/);
    const noWork = pawl.transaction('x', database(), undefined as unknown as () => void);
    await expect(noWork).rejects.toThrow(usage);
  });
});

describe('other fenced writes of a lease', () => {
  it('S7, S8: writeFile updates a file from its old content, and rejects a holder that was overtaken (docs/reference/fences-by-hand.md)', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'pawl-write-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const path = join(folder, 'count.txt');
    const count = (before: Buffer | undefined) => `${Number(before ?? 0) + 1}`;
    const { late, next } = await twoHolders('count');
    await late.writeFile(path, count);
    await late.writeFile(path, count);
    // The next holder writes between the late holder's read and write.
    const overtaken = late.writeFile(path, async (before) => {
      await next.writeFile(path, count);
      return count(before);
    });
    await expect(overtaken).rejects.toThrow(stale);
    expect(readFileSync(path, 'utf8')).toBe('3');
    await next.writeFile(path, 'done');
    expect(readFileSync(path, 'utf8')).toBe('done');
  });

  it('S7: fetch sends the token, so a fenced server responds to a stale holder with 409', async () => {
    const { late, next } = await twoHolders('page');
    const store = memoryFence();
    const server = createServer(
      nodeFence({ store, resource: (request) => request.url }, (_request, response) => {
        response.end('written');
      }),
    );
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/page`;
    expect((await next.fetch(url, { method: 'PUT' })).status).toBe(200);
    expect((await late.fetch(new Request(url, { method: 'PUT' }))).status).toBe(409);
  });
});

it.each([[['a', 'b']], [['b', 'a']]])(
  'checks the tokens of %j in name order, to avoid deadlocks',
  async (names) => {
    await using pawl = await connect(memoryEngine());
    using db = new DatabaseSync(':memory:');
    for (const name of names) sqliteFence(db).raise(name, 1000n);
    const leases = await pawl.acquireAll(names);
    await expect(leases.transaction(db, () => {})).rejects.toMatchObject({
      code: 'PAWL_STALE_TOKEN',
      resource: 'a',
    });
  },
);
