import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { allowWarning } from '../support/warnings.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const LAZY = {
  'an Observable': () => ({ '@@observable'() {} }),
  'a generator': async function* () {},
  'a lazy iterator': () => [1].values().map(turn),
};
const UNFINISHED = { ...LAZY, 'an array of promises': () => [1].map(async () => {}) };
const CALLS = {
  withLock: (pawl, callback) => pawl.withLock('x', callback),
  oncePer: (pawl, callback) => pawl.oncePer('x', { everyMs: 1000 }, callback),
  singleFlight: (pawl, compute) => pawl.singleFlight('x', { read() {}, compute }),
};

describe.each(Object.entries(CALLS))('%s', (_, call) => {
  it.each(Object.entries(UNFINISHED))(
    'C5: throws if its callback returns %s, but not inside an object',
    async (_, callback) => {
      await using pawl = await connect(memoryEngine());
      await expect(call(pawl, callback)).rejects.toMatchObject({
        code: 'PAWL_INVALID_ARGUMENT',
        outcome: 'indefinite',
      });
      await pawl.resetJob('x');
      await call(pawl, () => ({ result: callback() }));
    },
  );

  it('accepts a generator whose lock is kept by waitUntil', async () => {
    await using pawl = await connect(memoryEngine());
    await call(pawl, (lease) => lease.waitUntil(turn()) && LAZY['a generator']());
  });
});

describe('once', () => {
  it.each(Object.entries(LAZY))("O3: doesn't record %s as a result", async (_, operation) => {
    const store = memoryOnceStore();
    await expect(once(store, 'k', operation, REFUSE)).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
    expect(store.unfinished()).toHaveLength(1);
  });

  it('O3: awaits an array of promises, and starts a lazy query only once', async () => {
    const then = vi.fn((resolve) => resolve(2));
    expect(await once(memoryOnceStore(), 'k', () => [turn(1), { then }], REFUSE)).toEqual([1, 2]);
    expect(then).toHaveBeenCalledTimes(1);
  });

  it('O1: waits for the other promises of an array after one has failed', async () => {
    const send = vi.fn();
    const operation = () => [Promise.reject(new Error('mine')), turn().then(send)];
    await expect(once(memoryOnceStore(), 'k', operation, REFUSE)).rejects.toThrow('mine');
    expect(send).toHaveBeenCalled();
  });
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
