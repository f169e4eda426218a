/*
 * Repeats each kind of call under one long lease, and prints how many objects are alive after N calls and after 10 N calls. It runs
 * as a process of its own, because counting objects takes a heap snapshot.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import { queryObjects } from 'node:v8';
import { connect } from '../../src/index.ts';
import { memoryEngine } from '../../src/testing/index.ts';

const N = Number(process.argv[2]);
const REENTRANT = { reentrant: true };
const nothing = () => {};
const db = new DatabaseSync(':memory:');
const requestContext = new AsyncLocalStorage();
const engine = memoryEngine();
const pawl = await connect(engine, { log: nothing, defaults: { ttlMs: 600_000 } });
const other = await connect(engine, { defaults: { ttlMs: 600_000 } });
await other.acquire('busy');
let tick = 0;

/** Starts a call, and aborts it once it waits. */
async function abandon(call) {
  const stop = new AbortController();
  const calling = call(stop.signal).catch(nothing);
  await setImmediate();
  stop.abort();
  await calling;
}

/** Calls `compute` after its caller has given up, while that caller still holds the long lease. */
async function afterCallerLeft(compute) {
  const [stop, done] = [new AbortController(), Promise.withResolvers()];
  const leaving = () => {
    stop.abort();
    return compute().then(done.resolve, done.reject);
  };
  await pawl.singleFlight('flight', { read: nothing, compute: leaving, signal: stop.signal }).catch(nothing);
  await done.promise;
  while ((await pawl.inspect('flight')).holders.length > 0) await setImmediate();
}

async function firstOf(states) {
  for await (const state of states) return state;
}

const CALLS = {
  waitUntil: (lease) => void lease.waitUntil(Promise.resolve()),
  'waitUntil with a rejection': (lease) => void lease.waitUntil(Promise.reject(new Error('planned'))),
  extendHold: (lease) => lease.extendHold(600_000),
  transaction: (lease) => lease.transaction(db, nothing),
  fence: async (lease) => {
    db.exec('BEGIN');
    await lease.fence(db);
    db.exec('COMMIT');
  },
  'another lock': () => pawl.withLock('inner', { maxHoldMs: 600_000 }, nothing),
  'a lock that is held': () => pawl.tryAcquire('busy'),
  'an aborted acquire': () => abandon((signal) => pawl.acquire('busy', { signal })),
  'a permit': (lease) => pawl.semaphore('permits', 2).withPermit({ signal: lease.signal }, nothing),
  'reentrant calls at once': () =>
    Promise.all([1, 2, 3].map(() => pawl.withLock('long', REENTRANT, nothing))),
  'a reentrant call with a limit and a promise': () =>
    pawl.withLock('long', { ...REENTRANT, maxHoldMs: 600_000 }, (lease) => {
      lease.extendHold(600_000);
      lease.waitUntil(Promise.resolve());
    }),
  'a reentrant call that is turned away': () => pawl.tryWithLock('long', REENTRANT, nothing),
  'a reentrant call that gives up': () =>
    abandon((signal) => pawl.withLock('long', { ...REENTRANT, signal }, nothing)),
  'waitUntil on a partly nested list': () =>
    pawl.withLock(['long', 'inner'], REENTRANT, (leases) => void leases.waitUntil(Promise.resolve())),
  'the signals of a partly nested list': () =>
    pawl.withLock(['long', 'inner'], REENTRANT, (leases) => void [leases.signal, leases.finishRequested]),
  'a transaction of a partly nested list': () => pawl.transaction(['long', 'inner'], REENTRANT, db, nothing),
  singleFlight: ({ signal }) => pawl.singleFlight('flight', { read: nothing, compute: () => 1, signal }),
  'a compute whose caller has left': () =>
    afterCallerLeft(() => pawl.tryWithLock('long', REENTRANT, nothing)),
  oncePer: ({ signal }) => pawl.oncePer('job', { exactly: ++tick }, nothing, { takeOver: true, signal }),
  elect: ({ signal }) => pawl.elect('leader', { signal }, nothing),
  spread: () => abandon((signal) => pawl.spread('group', { shards: [], signal }, nothing)),
  observe: ({ signal }) => firstOf(pawl.observe('leader', { signal })),
  inspect: () => pawl.inspect('long'),
  list: () => firstOf(pawl.list()),
};
/** These wait behind a nested call that runs for the whole time. */
const BEHIND_A_SIBLING = ['a reentrant call that is turned away', 'a reentrant call that gives up'];

async function countAfter(count, call) {
  for (let i = 0; i < count; i += 1) await requestContext.run({ request: i }, call);
  // The first collection makes finalizers due, and the second removes what they let go of.
  await setImmediate();
  globalThis.gc();
  await setImmediate();
  await setImmediate();
  return queryObjects(Object);
}

const counts = {};
for (const [name, call] of Object.entries(CALLS)) {
  await pawl.withLock('long', async (lease) => {
    const sibling = Promise.withResolvers();
    if (BEHIND_A_SIBLING.includes(name)) void pawl.withLock('long', REENTRANT, () => sibling.promise);
    counts[name] = [await countAfter(N, () => call(lease)), await countAfter(9 * N, () => call(lease))];
    sibling.resolve();
  });
}
await Promise.all([pawl.close(), other.close()]);
console.log(JSON.stringify(counts));
