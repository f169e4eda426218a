import { expect, it } from 'vitest';
import { MemoryStore, SimulatedTime } from '../../src/testing/index.ts';
import { granted, NodeSetup, newRequest } from './setup.ts';

const EXCLUSIVE = { mode: 'exclusive', permits: null } as const;

/** A node has seen a session expire on a former primary, and then reaches the new one, where that session has lived on. */
async function healed() {
  const shared = { time: new SimulatedTime(), store: new MemoryStore() };
  const [cutOff, other] = [new NodeSetup(shared), new NodeSetup(shared)];
  const [own, survivor] = [await cutOff.openSession(), await other.openSession()];
  granted(await other.acquire(survivor, 'leader'));
  const newPrimary = shared.store.snapshot();
  await other.engine.endSession(survivor);
  granted(await cutOff.acquire(own, 'leader'));
  await shared.time.advance(1000);
  shared.store.loseWritesSince(newPrimary);
  return { time: shared.time, cutOff, other, own, survivor };
}

it('S2: respects the locks of a session that has only ended on a former primary', async () => {
  const { time, cutOff, other, own, survivor } = await healed();
  await time.advance(5000);
  granted(await other.acquire(survivor, 'x'));
  expect((await cutOff.acquire(own, 'x')).kind).toBe('held');
});

it('S2: also does if both keep asking for one lock from the start', async () => {
  const { time, cutOff, other, own, survivor } = await healed();
  const kinds = [];
  for (let second = 0; second < 8; second += 1) {
    granted(await other.acquire(survivor, `x${second}`));
    await cutOff.node.inspect(`x${second}`);
    kinds.push((await cutOff.acquire(own, `x${second}`)).kind);
    await time.advance(1000);
  }
  expect(kinds.slice(5)).toEqual(['held', 'held', 'held']);
});

it('L1: keeps the lock-delay of an ended session whose cleanup is slow', async () => {
  const shared = { time: new SimulatedTime(), store: new MemoryStore() };
  const [slow, dead] = [new NodeSetup(shared), new NodeSetup(shared)];
  const [own, session] = [await slow.openSession(), await dead.openSession()];
  const options = { wait: false, owner: {}, lockDelayMs: 60_000, barging: false };
  for (const name of ['x', 'y'])
    granted(await dead.node.acquire(newRequest(session), [{ name, ...EXCLUSIVE }], options));
  await dead.node.close();
  slow.faults.onCall = (method) => (method === 'list' ? { delayMs: 8000 } : undefined);
  await slow.engine.endSession(session);
  await slow.acquire(own, 'x');
  await shared.time.advance(20_000);
  expect((await slow.acquire(own, 'y')).kind).toBe('held');
});

it('L1: keeps the lock-delays of an ended session if one batch of its cleanup fails', async () => {
  const shared = { time: new SimulatedTime(), store: new MemoryStore() };
  const dead = new NodeSetup(shared);
  const session = await dead.openSession();
  const names = Array.from({ length: 100 }, (_, i) => `x${i}`);
  const options = { wait: false, owner: {}, lockDelayMs: 60_000, barging: false };
  for (const name of names)
    granted(await dead.node.acquire(newRequest(session), [{ name, ...EXCLUSIVE }], options));
  await dead.node.close();
  const other = new NodeSetup(shared, {}, (engine) => Object.assign(engine, { commitsAtOnce: 4 }));
  const own = await other.openSession();
  let reads = 0;
  other.faults.onCall = (method) => {
    if (method === 'read') return reads++ === 0 ? { kind: 'refused' } : { delayMs: 100 };
  };
  await other.engine.endSession(session);
  await shared.time.advance(20_000);
  other.faults.onCall = undefined;
  expect(reads).toBeGreaterThan(1);
  for (const name of names) expect((await other.acquire(own, name)).kind).toBe('held');
});
