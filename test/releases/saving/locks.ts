import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { LIVE_TTL_MS } from '../dumps/dump.ts';
import { engineOf, openWith } from '../stores.ts';
import { clientOf } from './clients.ts';

const LIVE = { ttlMs: LIVE_TTL_MS };
const TICK_MS = Date.UTC(2026, 0, 1);

async function open(release, kind: string, options?: object) {
  const engine = await (await release.load(`pawl/engines/${kind}`))[`${kind}Engine`](options);
  const { open, connect } = await release.load('pawl');
  return { engine, pawl: await (release.name === '4c317ed' ? open : connect)(engine) };
}

function openEngine(release, store) {
  const client = store.kind === 'redis' ? new Redis(store.address) : clientOf(store);
  const name = engineOf(store.kind);
  const options = name === 'postgres' ? { pool: client } : { client };
  return release.load(`pawl/engines/${name}`).then((module) => module[`${name}Engine`](options));
}

async function queue(pawl, name: string, options: object): Promise<void> {
  pawl.acquire(name, options);
  while ((await pawl.inspect(name)).waiting === 0) await sleep(20);
}

/** Something of every kind: live and dead holders, a waiter, a break, ticks, a fence's tokens and records of `once`. */
export async function everything(release, store) {
  const { pawl, raise, once } = await openWith(release, store);
  for (const resource of ['invoice:42', '{user:1}:cart']) await raise(resource, 2n ** 53n + 1n);
  await once('order 1', () => 'first');
  for (const key of ['order 8', 'order 9'])
    await once(key, () => Promise.reject(new Error('crash'))).catch(() => {});
  // The first release has no jobs.
  const ticks = pawl.oncePer ? { report: TICK_MS, counted: 1000 } : {};
  // The releases that have `every` only accept a counter as `{ exactly }`.
  for (const [name, tick] of Object.entries(ticks))
    await pawl.oncePer(name, pawl.every ? { exactly: tick } : tick, () => {});

  const tokens = {};
  const hold = async (name: string, options: object) => {
    const lease = await pawl.acquire(name, options);
    tokens[name] = lease.token;
    return lease;
  };
  await (await hold('used', LIVE)).release();
  await pawl.breakLock('broken', { token: (await hold('broken', LIVE)).token, reason: 'it hangs' });
  await hold('held', { ...LIVE, owner: { host: 'old' } });
  await queue(pawl, 'held', LIVE);
  await hold('shared', { ...LIVE, mode: 'shared' });
  tokens.pool = (await pawl.semaphore('pool', 2).acquire(LIVE)).token;
  const exported = await (await hold('exported', LIVE)).export();
  await hold('dead', { ttlMs: 4000, mode: 'shared' });
  await hold('delayed', { ttlMs: 4000, lockDelayMs: 4000 });
  return { tokens, ticks, exported };
}

export async function empty(release, store) {
  await (await openEngine(release, store)).list('', 1);
}

/** The entries `a` and `broken/a`, the live session `live`, and the ended session `gone`. */
export async function entries(release, store) {
  const engine = await openEngine(release, store);
  for (const id of ['live', 'gone']) await engine.openSession(id, LIVE_TTL_MS);
  const rest = release.name === '4c317ed' ? { guards: [], wakes: [] } : { conditions: [], messages: [] };
  for (const key of ['a', 'broken/a'])
    await engine.commit([{ puts: [{ key, value: '1' }], deletes: [], alive: ['live'], ...rest }]);
  await engine.endSession('gone');
}

const SITUATIONS = {
  async held(pawl) {
    const { token } = await pawl.acquire('held', LIVE);
    await queue(pawl, 'held', { ttlMs: 500_000 });
    await pawl.acquire('shared', { ...LIVE, mode: 'shared' });
    await pawl.semaphore('pool', 2).acquire(LIVE);
    return token;
  },
  async 'holder with a lock-delay'(pawl) {
    await pawl.acquire('a', { ...LIVE, lockDelayMs: 300 });
  },
  async 'waiter with a lock-delay'(pawl) {
    await pawl.acquire('a', LIVE);
    await queue(pawl, 'a', { ttlMs: 500_000, lockDelayMs: 50_000 });
  },
  async 'running lock-delay'(pawl, engine) {
    await pawl.acquire('a', { ...LIVE, lockDelayMs: 50_000 });
    await engine.endSession((await engine.list('req/', 1))[0].key.split('/')[1]);
    while (!(await pawl.inspect('a')).holders[0].lockDelay) await sleep(20);
  },
  async broken(pawl) {
    await pawl.breakLock('a', { token: (await pawl.acquire('a')).token, reason: 'it hangs' });
    await pawl.close();
  },
  exported: async (pawl) => [
    await (await pawl.acquire('a', { ...LIVE, lockDelayMs: 50_000 })).export(),
    await (await pawl.semaphore('pool', 2).acquire(LIVE)).export(),
  ],
};

/** The records of each situation, which are the same in every engine. */
export async function records(release) {
  const facts = {};
  for (const [name, prepare] of Object.entries(SITUATIONS)) {
    const { pawl, engine } = await open(release, 'memory');
    facts[name] = { made: await prepare(pawl, engine), entries: await engine.list('', 100) };
  }
  return facts;
}

export async function tickInMicroseconds(release, { address }) {
  await (await open(release, 'sqlite', { path: address })).pawl.oncePer('job', TICK_MS * 1000, () => {});
}

/** e9f8702 fails to open a file of the first release, but has marked it as format 2 by then. */
export async function halfUpgraded(release, store, releaseOf) {
  const facts = await everything(release, store);
  const failure = await open(releaseOf('e9f8702'), 'sqlite', { path: store.address }).catch((error) => error);
  if (!/no such column: ended/.test(failure.message)) throw new Error('e9f8702 did not fail as expected.');
  return facts;
}

/** Under the prefix `/locks/`, enough locks for a move to need nested transactions. */
export async function slashedPrefix(release, { address }) {
  const { pawl, engine } = await open(release, 'etcd', { endpoints: [address], prefix: '/locks/' });
  await engine.raiseVersion(2n ** 60n);
  const { token } = await pawl.acquire('held-0', LIVE);
  for (let i = 1; i < 200; i += 1) await pawl.acquire(`held-${i}`, LIVE);
  await queue(pawl, 'held-0', LIVE);
  const exported = await (await pawl.acquire('exported', LIVE)).export();
  const last = await pawl.acquire('released', LIVE);
  await last.release();
  return { token, exported, last: last.token };
}

/** The first release holds `first` under `/locks/`, and the second, which strips the slashes, holds `second`. */
export async function bothPrefixes(release, { address }, releaseOf) {
  const tokens = {};
  for (const [name, from, floor] of [
    ['first', release, 1_000_000n],
    ['second', releaseOf('e9f8702'), 2_000_000n],
  ]) {
    const { pawl, engine } = await open(from, 'etcd', { endpoints: [address], prefix: '/locks/' });
    await engine.raiseVersion(floor);
    tokens[name] = (await pawl.acquire(name, LIVE)).token;
  }
  return tokens;
}

/** A ZooKeeper store whose nodes nobody may delete. */
export async function undeletable(release, { address }) {
  const acl = [{ permissions: 7, scheme: 'world', id: 'anyone' }];
  await (await open(release, 'zookeeper', { connect: address, acl })).pawl.acquire('held', LIVE);
}
