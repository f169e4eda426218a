import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { connect } from '../../src/index.ts';
import { memoryEngine } from '../../src/testing/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'pawl-fake-timers-'));
afterAll(() => rmSync(folder, { recursive: true }));

// Jest replaces all of these. Vitest leaves the last one alone, unless it is asked.
const toFake = ['setTimeout', 'clearTimeout', 'setImmediate', 'Date', 'performance', 'queueMicrotask'];
beforeEach(() => void vi.useFakeTimers({ toFake }));
afterEach(() => void vi.useRealTimers());

describe.each([
  ['memory', () => memoryEngine()],
  ['SQLite', () => join(folder, 'locks.db')],
])('with fake timers, a client on %s', (_name, where) => {
  it('takes a free lock, hands it to a waiter and closes, while no time passes', async () => {
    const pawl = await connect(where());
    const queued = new Promise((resolve) => pawl.on('queued', resolve));
    const both = [pawl.withLock('x', () => queued.then(() => 1)), pawl.withLock('x', () => 2)];
    expect(await Promise.all(both)).toEqual([1, 2]);
    await pawl.close();
    expect(vi.getTimerCount()).toBe(0);
  });
});
