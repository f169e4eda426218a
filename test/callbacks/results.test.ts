import { DatabaseSync } from 'node:sqlite';
import { setImmediate as turn } from 'node:timers/promises';
import postgres from 'postgres';
import { describe, expect, it, vi } from 'vitest';
import { Fence } from '../../src/fences/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { closing } from '../advice/database-setup.ts';
import { World } from '../client/world.ts';
import { lazyQuery } from '../leases/lazy-query.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { allowWarning } from '../support/warnings.ts';
import { entrances, redisClient } from './entrances.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const observable = () => ({ '@@observable'() {} });
const [SENT, NOT_SENT] = [
  { data: { id: 1 }, error: null },
  { data: null, error: { message: 'Over the limit' } },
];

async function save({ write, wait }, id) {
  await wait();
  await write(id);
  return id;
}

/** Like a process of execa, this has started, but is no promise. */
function thenable(promise) {
  const method = 'then';
  return { [method]: (...handlers) => promise.then(...handlers) };
}

/** Each of these writes 1 and 2, and has the value next to it. */
const ARRAYS = {
  'an array of promises': [(tools) => [1, 2].map((id) => save(tools, id)), [1, 2]],
  'a promise for such an array': [async (tools) => [1, 2].map((id) => save(tools, id)), [1, 2]],
  'an array of other thenables': [(tools) => [1, 2].map((id) => thenable(save(tools, id))), [1, 2]],
  'an array that also has a value': [(tools) => [0, save(tools, 1), save(tools, 2)], [0, 1, 2]],
  'an array of arrays': [(tools) => [[save(tools, 1)], [[save(tools, 2)]]], [[1], [[2]]]],
  'an array whose promise has an array': [
    (tools) => [save(tools, 1).then((id) => [id, save(tools, 2)])],
    [[1, 2]],
  ],
};

const PLACES_OF_QUERIES = {
  'an array': (query) => [query],
  'an array of arrays': (query) => [[query], 1],
  'a field': (query) => ({ id: 1, query }),
  "a field's list": (query) => ({ list: [query] }),
  "an item's field": (query) => [{ query }],
};

const UNFINISHED = {
  'a generator': [function* () {}, /generator/],
  'an async generator': [async function* () {}, /generator/],
  'a lazy iterator': [() => [1].values().map(String), /lazy iterator/],
  'the iterator of an SQLite statement': [
    () => new DatabaseSync(':memory:').prepare('SELECT 1').iterate(),
    /lazy iterator/,
  ],
  'an Observable': [observable, /Observable/],
  'an array of Observables': [() => [observable(), observable()], /Observable/],
};

describe.each(Object.entries(entrances()))('%s', (_, entrance) => {
  const { run, isAvailable = true, isSynchronous, rollsBack, logs, judgesFailures, code } = entrance;
  const test = it.skipIf(!isAvailable);
  /** Writes 1, and then returns what `make` has made. */
  const runReturning = (make) =>
    run(({ write }) => (isSynchronous ? write(1) && make() : Promise.resolve(write(1)).then(make)));
  const succeeded = (value, written) => ({ written, ...(!logs && { value }) });

  if (isSynchronous)
    test.each(Object.entries(ARRAYS))(
      "H5: can't wait for %s, so it throws and writes nothing",
      async (_, [callback]) => {
        const wait = () => new Promise(() => {});
        const outcome = await run(({ write }) => write(3) && callback({ write, wait }));
        expect(outcome).toMatchObject({
          error: { code, message: expect.stringMatching('synchronous') },
          written: [],
        });
      },
    );
  else {
    test.each(Object.entries(ARRAYS))(
      'H5: waits for %s, and runs each part once',
      async (_, [callback, value]) => {
        expect(await run(callback)).toEqual(succeeded(value, [1, 2]));
      },
    );

    test('H5: waits for the promises next to a query, and then fails without running the query', async () => {
      const query = vi.fn();
      const { error, written } = await run((tools) => [lazyQuery(query), save(tools, 1)]);
      expect(error.message).toMatch('a query that may not have run');
      expect([written, query.mock.calls]).toEqual([rollsBack ? [] : [1], []]);
    });

    test('H5: waits for the other parts after one has failed, and reports the error that came first', async () => {
      let hasFinished = false;
      const slow = async (tools) => {
        await save(tools, 1);
        hasFinished = true;
        throw new Error('a consequence');
      };
      const { error, written } = await run((tools) => [slow(tools), Promise.reject(new Error('the cause'))]);
      expect(error.message).toMatch('the cause');
      expect({ hasFinished, written }).toEqual({ hasFinished: true, written: rollsBack ? [] : [1] });
    });
  }

  test.each(Object.entries(UNFINISHED))('H5: fails if it gets %s', async (_, [make, message]) => {
    const { error, written } = await runReturning(make);
    expect(error.message).toMatch(message);
    if (!logs) expect(error.code).toBe(code);
    if (!logs && !rollsBack) expect(error.outcome).toBe('indefinite');
    expect(written).toEqual(rollsBack ? [] : [1]);
  });

  test.each(Object.entries(PLACES_OF_QUERIES))('H5: fails for a query in %s', async (_, place) => {
    const query = vi.fn();
    const { error, written } = await runReturning(() => place(lazyQuery(query)));
    expect(error.message).toMatch(/a query that (may not have|hasn't) run/);
    expect(error.message).not.toMatch('return it inside an object');
    if (!logs) expect(error.code).toBe(code);
    expect([written, query.mock.calls]).toEqual([rollsBack ? [] : [1], []]);
  });

  test('H5: leaves a generator or a promise alone if it is inside an object', async () => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    const value = { lines: (function* () {})(), done: thenable(new Promise(() => {})) };
    const { error, written } = await runReturning(() => value);
    expect({ error, written }).toEqual({ written: [1] });
  });

  test.each([
    ['only failures', [NOT_SENT, NOT_SENT]],
    ['one failure', [SENT, NOT_SENT]],
  ])(`H5: ${judgesFailures ? 'fails for' : 'passes on'} a batch that has %s`, async (_, batch) => {
    const outcome = await runReturning(() => batch);
    if (judgesFailures) expect(outcome.error.message).toMatch('Over the limit');
    else expect(outcome).toEqual(succeeded(batch, [1]));
  });
});

describe.skipIf(!haveRedis())('lease.transaction on Redis', () => {
  const redis = redisClient();
  const transaction = (callback) => new World().process().pawl.transaction('x', redis(), callback);

  it('H5: waits for an array of promises for its commands', async () => {
    await redis().mset('a', 1, 'b', 2);
    await transaction((tx) => ['a', 'b'].map(async (key) => ['SET', key, `${await tx.get(key)}0`]));
    expect(await redis().mget('a', 'b')).toEqual(['10', '20']);
  });

  it.each(Object.entries(UNFINISHED))('H5: fails if it gets %s', async (_, [make, message]) => {
    await expect(transaction(make)).rejects.toThrow(message);
  });
});

it.skipIf(!havePostgres())(
  'H5: runs the array of queries that postgres.js teaches, and returns their rows',
  async () => {
    const database = new PostgresDatabase();
    await database.create();
    const sql = closing(postgres(database.url), 'end');
    await sql`CREATE TABLE item (id int)`;
    const { pawl } = new World().process();
    const [inserted, rows] = await pawl.transaction('x', sql, (tx) => [
      tx`INSERT INTO item VALUES (7)`,
      tx`TABLE item`,
    ]);
    expect([inserted.count, ...rows, ...(await sql`TABLE item`)]).toEqual([1, { id: 7 }, { id: 7 }]);
  },
);

it.skipIf(!havePostgres()).each([
  [
    'next to a promise',
    (tx) => [tx`DELETE FROM item`, (async () => await tx`INSERT INTO item VALUES (2)`)()],
  ],
  ['in a nested list', (tx) => [[tx`DELETE FROM item`], tx`INSERT INTO item VALUES (2)`]],
])('H5: rolls back for a query of postgres.js %s, which could be overtaken', async (_, callback) => {
  const database = new PostgresDatabase();
  await database.create();
  const sql = closing(postgres(database.url), 'end');
  await sql`CREATE TABLE item AS SELECT 1 AS id`;
  const call = new World().process().pawl.transaction('x', sql, callback);
  await expect(call).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
  expect([...(await sql`TABLE item`)]).toEqual([{ id: 1 }]);
});

describe('a batch of which one item has failed', () => {
  const batch = () => [SENT, NOT_SENT].map(async (response) => response);
  const settle = (...items) => Promise.allSettled(items.map(async (item) => item()));
  const fail = () => Promise.reject(new Error('Unknown address'));

  it("O2: isn't the final result of once", async () => {
    const [store, send] = [memoryOnceStore(), vi.fn(() => [SENT, SENT]).mockImplementationOnce(batch)];
    const call = () => once(store, 'k', send, { onCrash: 'repeat' });
    await expect(call()).rejects.toMatchObject({ code: 'PAWL_UNEXPECTED_RESPONSE' });
    expect(await call()).toEqual([SENT, SENT]);
  });

  it.each([
    ['an array', batch],
    ['a field', () => ({ results: [SENT, NOT_SENT] })],
    ['a field behind another failure', () => ({ mail: NOT_SENT, results: [SENT, NOT_SENT] })],
  ])('O2: keeps its key blocked in %s, whatever didNothing says', async (_, operation) => {
    const store = memoryOnceStore();
    await expect(once(store, 'k', operation, { ...REFUSE, didNothing: () => true })).rejects.toThrow();
    expect(store.unfinished()).toHaveLength(1);
  });

  it.each([
    ['is repeated', batch, 3, 'failed'],
    ['is done with allSettled (docs/reference/locks.md)', () => settle(() => SENT, fail), 1, 'succeeded'],
    ['is repeated with allSettled if all items have failed', () => settle(() => NOT_SENT, fail), 3, 'failed'],
  ])('J4: %s', async (_, job, runs, outcome) => {
    const world = new World();
    const { pawl, clock } = world.process({ log() {} });
    const [tickMs, run] = [clock.wallMs() + 1000, vi.fn(job)];
    pawl.every('x', (after) => (after < tickMs ? new Date(tickMs) : null), run, { onCrash: 'repeat' });
    await world.advance(20_000);
    expect(Math.min(run.mock.calls.length, 3)).toBe(runs);
    expect((await pawl.inspect('x')).job.lastRun.outcome).toBe(outcome);
    const again = vi.fn(job);
    for (const _ of [1, 2, 3]) await pawl.oncePer('y', new Date(tickMs), again, { takeOver: true });
    expect(again).toHaveBeenCalledTimes(runs);
  });

  it("E2: ends a leader's term", async () => {
    const world = new World();
    const tokens = new Set();
    world.process({ log() {} }).pawl.lead('x', (lease) => tokens.add(lease.token) && batch());
    await world.advance(20_000);
    expect(tokens.size).toBeGreaterThan(1);
  });
});

it("H3: a part that hangs doesn't keep the lock, or its caller, beyond maxHoldMs", async () => {
  const world = new World();
  const { pawl } = world.process({ log() {} });
  const call = pawl.withLock('x', { maxHoldMs: 1000 }, () => [
    Promise.reject(new Error()),
    new Promise(() => {}),
  ]);
  expect(await world.failure(call)).toMatchObject({ code: 'PAWL_LEASE_LOST' });
});

it("H1: keeps a surrounding call's lock for the parts of a list's callback that was cut off", async () => {
  const world = new World();
  const { pawl, clock } = world.process({ log() {}, defaults: { maxHoldMs: 1000 } });
  const events = [];
  const part = () => sleep(clock, 5000).then(() => events.push('part'));
  const call = pawl.withLock('x', { maxHoldMs: Number.POSITIVE_INFINITY }, async () => {
    await pawl.withLock(['x', 'y'], { reentrant: true }, () => [part()]).catch(() => events.push('cut off'));
    await pawl.withLock('x', { reentrant: true }, () => events.push('next'));
  });
  await world.settle(call);
  expect(events).toEqual(['cut off', 'part', 'next']);
});

it('H1: starts a lazy query inside its callback, so that it can share the lease', async () => {
  const { pawl } = new World().process();
  const nested = lazyQuery(() => pawl.withLock('x', { reentrant: true, waitMs: 0 }, () => 'shared'));
  expect(await pawl.withLock('x', async () => nested)).toBe('shared');
});

it('returns the same array if it has nothing to wait for, even if it contains itself', async () => {
  const rows = Object.assign([{ id: 1 }], { count: 1 });
  rows.push(rows);
  expect(await new World().process().pawl.withLock('x', () => rows)).toBe(rows);
});

it('G1: gives the callers of singleFlight the values of an array that read has returned', async () => {
  const { pawl } = new World().process();
  const read = () => [Promise.resolve(1)];
  expect(await pawl.singleFlight('x', { read, compute: expect.unreachable })).toEqual([1]);
});

it('G1: rejects a query in what read has returned, instead of giving its callers a wrong value', async () => {
  const { pawl } = new World().process();
  const read = () => [lazyQuery(() => 1)];
  await expect(pawl.singleFlight('x', { read, compute: expect.unreachable })).rejects.toThrow('a query');
});

it('H5: fails for an array of queries after waitUntil too, because nobody would run them', async () => {
  const { pawl, clock } = new World().process();
  const call = pawl.withLock('x', (lease) => lease.waitUntil(sleep(clock, 1000)) && [lazyQuery(() => 1)]);
  await expect(call).rejects.toThrow('a query');
});

it('H5: takes neither a proxy nor a getter that throws for a query', async () => {
  const { proxy: revoked, revoke } = Proxy.revocable({}, {});
  revoke();
  const value = {
    client: new Proxy({}, { get: () => () => {} }),
    revoked,
    get broken() {
      throw new Error('not recorded');
    },
  };
  for (const each of [value, { client: value.client }, { revoked }])
    expect((await new World().process().pawl.withLock('x', () => each)) === each).toBe(true);
});

it('S7: a synchronous fence starts no lazy query, which would write after its check', async () => {
  const query = vi.fn();
  for (const result of [lazyQuery(query), [lazyQuery(query), Promise.reject(new Error('not unhandled'))]])
    expect(() => new Fence('x').write(1n, () => result)).toThrow('synchronous');
  await turn();
  expect(query).not.toHaveBeenCalled();
});

it.each([
  ['withLock', (pawl, callback) => pawl.withLock('x', callback)],
  ['oncePer', (pawl, callback) => pawl.oncePer('x', { everyMs: 1000 }, callback)],
  ['singleFlight', (pawl, compute) => pawl.singleFlight('x', { read() {}, compute })],
])('H2: %s accepts a generator whose lock is kept by waitUntil', async (_, call) => {
  const { pawl, clock } = new World().process();
  await call(pawl, (lease) => lease.waitUntil(sleep(clock, 1000)) && (function* () {})());
  expect((await pawl.inspect('x')).holders).toHaveLength(1);
});

describe.each([
  ['once', (_, store, operation, didNothing) => once(store, 'k', operation, { ...REFUSE, didNothing })],
  [
    'singleUse',
    (pawl, store, compute, didNothing) =>
      pawl.singleFlight('x', { read() {}, compute, singleUse: { store, input: () => 'code', didNothing } }),
  ],
])('didNothing of %s', (_, call) => {
  const decline = () => Promise.reject(new Error('declined'));
  it.each([
    ['frees the key after a decline', decline, 0],
    ["doesn't free it if another item has succeeded", () => [turn(), decline()], 1],
    [
      "doesn't free it if another item has timed out",
      () => [turn().then(() => Promise.reject(new Error('timeout'))), decline()],
      1,
    ],
  ])('O2: %s', async (_, operation, blocked) => {
    const [store, { pawl }] = [memoryOnceStore(), new World().process()];
    await expect(call(pawl, store, operation, ({ message }) => message === 'declined')).rejects.toThrow(
      'declined',
    );
    expect(store.unfinished()).toHaveLength(blocked);
  });
});

it("O3: once doesn't record a generator as a result", async () => {
  const store = memoryOnceStore();
  await expect(once(store, 'k', function* () {}, REFUSE)).rejects.toThrow('generator');
  expect(store.unfinished()).toHaveLength(1);
});

it.each(['connect', 'next', 'getSnapshot'])(
  'O2: once records an Observable with the method %s, which has already run, instead of repeating it',
  async (method) => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    const [store, hot] = [memoryOnceStore(), { '@@observable'() {}, [method]() {} }];
    expect(await once(store, 'k', () => hot, REFUSE)).toBe(hot);
    await once(store, 'k', expect.unreachable, REFUSE);
  },
);
