import { AsyncLocalStorage } from 'node:async_hooks';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { connect } from '../../src/index.ts';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/testing/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'pawl-fake-timers-'));
afterAll(() => rmSync(folder, { recursive: true }));

// Jest replaces all of these. Vitest leaves the last one alone, unless it is asked.
const toFake = ['setTimeout', 'clearTimeout', 'setImmediate', 'Date', 'performance', 'queueMicrotask'];
// Test files share a process. What an earlier one has left running must not add to the fake timers.
const inTest = new AsyncLocalStorage();
beforeEach(() => {
  const real = setTimeout;
  vi.useFakeTimers({ toFake });
  const fake = setTimeout;
  vi.stubGlobal('setTimeout', (...given) => (inTest.getStore() ? fake : real)(...given));
});
afterEach(() => void vi.unstubAllGlobals().useRealTimers());

describe.each([
  ['memory', () => memoryEngine()],
  ['SQLite', () => join(folder, 'locks.db')],
])('with fake timers, a client on %s', (_name, where) => {
  it('takes a free lock, hands it to a waiter and closes, while no time passes', () =>
    inTest.run(true, async () => {
      const pawl = await connect(where());
      const queued = new Promise((resolve) => pawl.on('queued', resolve));
      const both = [pawl.withLock('x', () => queued.then(() => 1)), pawl.withLock('x', () => 2)];
      expect(vi.getTimerCount()).toBeGreaterThan(0);
      expect(await Promise.all(both)).toEqual([1, 2]);
      await pawl.close();
      expect(vi.getTimerCount()).toBe(0);
    }));

  it('U1: runs a scheduled job although the time jumps a minute past its start', () =>
    inTest.run(true, async () => {
      const pawl = await connect(where());
      await pawl.withLock('warm', () => {});
      const job = new Promise((resolve) =>
        setTimeout(() => resolve(pawl.oncePer('job', { exactly: 1 }, () => 1)), 100),
      );
      vi.advanceTimersByTime(60_000);
      expect(await job.finally(() => pawl.close())).toEqual({ ran: true, value: 1 });
      expect(vi.getTimerCount()).toBe(0);
    }));
});

it('J6: with fake timers, a schedule on the memory engine calls the store only around its ticks', () =>
  inTest.run(true, async () => {
    vi.setSystemTime('2027-01-04T02:30Z');
    const [faults, report] = [new MemoryFaults(), vi.fn()];
    await using pawl = await connect(memoryEngine({ faults }));
    pawl.every('report', '0 3 * * *', report, { onCrash: 'skip' });
    await vi.advanceTimersByTimeAsync(3_600_000);
    expect(report).toHaveBeenCalledOnce();
    faults.calls.clear();
    await vi.advanceTimersByTimeAsync(3_600_000);
    expect([...faults.calls]).toEqual([]);
  }));

it('with fake timers, clients that race to join a long queue all get the lock, while no time passes', () =>
  inTest.run(true, async () => {
    const store = new MemoryStore();
    const clients = await Promise.all([0, 1, 2].map(() => connect(memoryEngine({ store }))));
    const lease = await clients[0].acquire('x');
    const [calls, turn] = [[], () => new Promise((resolve) => process.nextTick(resolve))];
    for (const joiners of [Array(20).fill(clients[0]), clients, clients]) {
      calls.push(...joiners.map((pawl) => pawl.withLock('x', () => 'ran')));
      await turn();
    }
    await lease.release();
    expect(await Promise.all(calls)).toEqual(Array(26).fill('ran'));
    await Promise.all(clients.map((pawl) => pawl.close()));
  }));
