/** The rare situations in which a wrong decision would let `once` repeat an operation, or return another result. */

import { describe, expect, it } from 'vitest';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { runOnce } from '../../src/once/once.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { expectWarning } from '../support/warnings.ts';

const REPEAT = { onCrash: 'repeat' } as const;
const REFUSE = { onCrash: 'refuse' } as const;
const code = (value: string) => expect.objectContaining({ code: value });

describe('once', () => {
  it('still knows about a crashed run if the response to its takeover was lost', async () => {
    const clock = new SimulatedClock();
    const store = memoryOnceStore(clock);
    store.begin('k', 'crashed', { runMs: 1, takeOver: false });
    await clock.advance(1);
    const begin = (...args) => {
      store.begin(...args);
      throw new Error('connection lost');
    };
    await expect(once({ ...store, begin }, 'k', () => 1, { ...REPEAT, runMs: 1 })).rejects.toThrow(
      code('PAWL_ENGINE_UNAVAILABLE'),
    );
    await clock.advance(1);
    expect(await once(store, 'k', ({ repeat }) => repeat, REPEAT)).toBe(true);
  });

  it("O5: throws PAWL_ONCE_UNRECORDED if the store doesn't confirm the result", async () => {
    const store = { ...memoryOnceStore(), finish: () => undefined };
    await expect(once(store, 'k', () => 1, REPEAT)).rejects.toThrow(code('PAWL_ONCE_UNRECORDED'));
  });

  it.each([
    ['plain data', 'second'],
    ['a Map', new Map([[1, 2]])],
  ])(
    "returns another run's earlier result, even though its own operation returned %s",
    async (_what, value) => {
      expectWarning('PAWL_ONCE_UNRECORDED', 'may have happened twice');
      const store = memoryOnceStore();
      const overtaken = () => {
        store.finish('k', '"first"', undefined);
        return value;
      };
      expect(await once(store, 'k', overtaken, REPEAT)).toBe('first');
    },
  );

  it("rejects a key that isn't well-formed Unicode, which a database would store as another key", async () => {
    await expect(once(memoryOnceStore(), 'k\ud800', () => 1, REFUSE)).rejects.toThrow(
      code('PAWL_FENCE_USAGE'),
    );
  });
});

it('runOnce records the result in its store by default', async () => {
  const [unused, store] = [new UnusedRuns(new SimulatedClock()), memoryOnceStore()];
  for (const value of [1, 2]) expect(await runOnce(unused, store, 'k', () => value, REPEAT)).toBe(1);
});

it("memoryOnceStore's deleteOlderThan keeps newer results and unfinished runs", async () => {
  const clock = new SimulatedClock();
  const store = memoryOnceStore(clock);
  const begin = (key: string) => store.begin(key, 'run', { runMs: 1, takeOver: false }).state;
  begin('crashed');
  store.finish('old', '1', undefined);
  await clock.advance(1);
  store.finish('new', '1', undefined);
  await clock.advance(9);
  expect(() => store.deleteOlderThan(-1)).toThrow(code('PAWL_FENCE_USAGE'));
  expect(store.deleteOlderThan(10)).toBe(1);
  expect(['crashed', 'old', 'new'].map(begin)).toEqual(['unfinished', 'begun', 'done']);
});
