import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { keepsTheCallContract } from './call-contract.ts';

const HOUR_MS = 3_600_000;
const hour = { runMs: HOUR_MS, takeOver: false };
const takeOver = { ...hour, takeOver: true };

/* After a pause, `SHORT_MS` has surely passed and `LONG_MS` hasn't. A store that mixes up seconds and ms gets one of them wrong. */
const SHORT_MS = 10;
const LONG_MS = 30_000;
const pause = () => sleep(50);

/** A condition that compares by collation, pattern, prefix or order would confuse one of these with the key `k_`. */
const SIMILAR_KEYS = ['a', 'K_', 'k', 'k_ ', 'k_2', 'kx', 'z'];

/** The state that a new call finds for each key. */
function statesOf(store, keys: readonly string[]): Promise<string[]> {
  return Promise.all(keys.map(async (key) => (await store.begin(key, 'later', hour)).state));
}

/** Leaves the unfinished run `crashed`. */
async function crash(store, key: string): Promise<void> {
  await store.begin(key, 'crashed', hour);
  await store.giveUp(key, 'crashed');
}

/** Defines the tests that every store of `once` must pass. @param make returns an empty store */
export function keepsTheStoreContract(make): void {
  keepsTheCallContract(make);

  it('ignores giveUp and forget for another run or an unknown key', async () => {
    const store = make();
    expect(await store.begin('k', 'one', hour)).toEqual({ state: 'begun', repeat: false });
    await store.forget('k', 'other');
    await store.giveUp('k', 'other');
    await store.giveUp('unknown', 'one');
    await store.forget('unknown', 'one');
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'running' });
  });

  it('marks a run as unfinished on giveUp, and begins again only with takeOver', async () => {
    const store = make();
    await store.begin('k', 'one', hour);
    await store.giveUp('k', 'one');
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'unfinished', run: 'one' });
    expect(await store.begin('k', 'two', takeOver)).toEqual({ state: 'begun', repeat: true });
    // The second run has taken over. So the first run can no longer change the record.
    await store.giveUp('k', 'one');
    await store.forget('k', 'one');
    expect(await store.begin('k', 'three', takeOver)).toEqual({ state: 'running' });
  });

  it('O2: tells every run that takes over that it is a repeat, but not the first run', async () => {
    const store = make();
    for (const run of ['one', 'two', 'three']) {
      expect(await store.begin('k', run, takeOver)).toEqual({ state: 'begun', repeat: run !== 'one' });
      await store.giveUp('k', run);
      expect(await store.begin('k', 'other', hour)).toEqual({ state: 'unfinished', run });
    }
  });

  it('O1: gives a run its own runMs, whether it is the first or takes over', async () => {
    const [store, keys] = [make(), ['short', 'long', 'short repeat', 'long repeat']];
    // These runs crashed an hour ago, so a deadline that counts from theirs would have passed.
    for (const key of keys.slice(2)) await store.begin(key, 'crashed', { ...hour, runMs: -HOUR_MS });
    for (const key of keys)
      await store.begin(key, 'one', { runMs: key.startsWith('short') ? SHORT_MS : LONG_MS, takeOver: true });
    await pause();
    expect(await statesOf(store, keys)).toEqual(['unfinished', 'running', 'unfinished', 'running']);
  });

  it('O1: renews exactly the named runs, even if they are overdue', async () => {
    const [store, keys] = [make(), ['k_', 'other run', 'swapped', ...SIMILAR_KEYS]];
    for (const key of keys)
      await store.begin(key, key === 'swapped' ? 'two' : 'one', { ...hour, runMs: SHORT_MS });
    await pause();
    const runs = Object.entries({ k_: 'one', 'other run': 'two', swapped: 'one', unknown: 'one' });
    await store.renew([], LONG_MS);
    await store.renew(
      runs.map(([key, run]) => ({ key, run })),
      LONG_MS,
    );
    await pause();
    expect(await statesOf(store, [...keys, 'unknown'])).toEqual([
      'running',
      ...keys.slice(1).map(() => 'unfinished'),
      'begun',
    ]);
  });

  it("O3: doesn't let a late renewal shorten the life of a result", async () => {
    const store = make();
    await store.begin('k', 'one', hour);
    await store.finish('k', '1', undefined);
    await store.renew([{ key: 'k', run: 'one' }], SHORT_MS);
    await pause();
    expect(await statesOf(store, ['k'])).toEqual(['done']);
  });

  it('treats the next run after forget as the first', async () => {
    const store = make();
    await store.begin('k', 'one', hour);
    await store.forget('k', 'one');
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'begun', repeat: false });
  });

  it('O3: keeps the first result despite a later finish, giveUp or forget', async () => {
    const store = make();
    await store.begin('k', 'one', hour);
    expect(await store.finish('k', '1', undefined)).toBe('1');
    expect(await store.finish('k', '2', undefined)).toBe('1');
    await store.forget('k', 'one');
    await store.giveUp('k', 'one');
    expect(await store.begin('k', 'two', takeOver)).toEqual({ state: 'done', value: '1' });
  });

  it.each([
    ['a result that is not JSON', 'ch_1', undefined],
    ['a result that is not a string', { id: 1 }, undefined],
    ['a keepMs of 0', '1', 0],
  ])('O5: finish rejects %s, and records nothing', async (_, value, keepMs) => {
    const store = make();
    await expect(async () => store.finish('k', value, keepMs)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
    });
    expect(await store.finish('k', '2', undefined)).toBe('2');
  });

  it.each([
    ['is empty', ''],
    ['looks like an expression', '"$run"'],
    ['is large', JSON.stringify("é'\\?😀".repeat(20_000))],
  ])('O3: returns the first result unchanged if it %s', async (_, value) => {
    const store = make();
    await store.begin('k', 'one', hour);
    for (const each of [value, '2']) expect(await store.finish('k', each, undefined)).toBe(value);
    expect(await store.begin('k', 'two', takeOver)).toEqual({ state: 'done', value });
  });

  it('O3: keeps a result forever if keepMs is null', async () => {
    const store = make();
    await crash(store, 'k');
    await store.finish('k', '1', null);
    await pause();
    expect(await store.begin('k', 'two', takeOver)).toEqual({ state: 'done', value: '1' });
  });

  it("O3: keeps a result for the keepMs of its first finish, whether or not its run's record exists", async () => {
    const [store, keys] = [make(), ['short', 'long', 'short without a run', 'long without a run']];
    for (const key of keys.slice(0, 2)) await store.begin(key, 'one', hour);
    for (const key of keys) {
      const order = key.startsWith('short') ? [SHORT_MS] : [LONG_MS, SHORT_MS];
      for (const keepMs of order) await store.finish(key, '1', keepMs);
    }
    await pause();
    expect(await statesOf(store, keys)).toEqual(['begun', 'done', 'begun', 'done']);
  });

  it.each([hour, takeOver])(
    'O1, O3: treats the run after an expired result as the first, with takeOver: $takeOver',
    async (options) => {
      const store = make();
      await crash(store, 'k');
      await store.finish('k', '1', SHORT_MS);
      await pause();
      expect(await store.unfinished()).toEqual([]);
      expect(await store.begin('k', 'two', options)).toEqual({ state: 'begun', repeat: false });
      expect(await store.begin('k', 'three', takeOver)).toEqual({ state: 'running' });
      expect(await store.finish('k', '2', undefined)).toBe('2');
    },
  );

  it("O5: stores a result even if its run's record is gone", async () => {
    const store = make();
    await store.begin('k', 'one', hour);
    await store.forget('k', 'one');
    expect(await store.finish('k', '1', undefined)).toBe('1');
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'done', value: '1' });
  });

  it.each([
    ['a new key', () => {}],
    [
      'an unfinished run',
      async (store) => [await store.begin('k', 'one', hour), await store.giveUp('k', 'one')],
    ],
  ])('lets only one of several concurrent callers begin on %s', async (_, prepare) => {
    const store = make();
    await prepare(store);
    const states = await Promise.all([...'abcdefgh'].map((run) => store.begin('k', run, takeOver)));
    expect(states.map(({ state }) => state).sort()).toEqual(['begun', ...Array(7).fill('running')]);
  });

  it('keeps apart keys that differ only in case, accents or trailing spaces', async () => {
    const [store, keys] = [make(), ['a', 'A', 'ä', 'a ']];
    for (const key of keys) expect(await store.begin(key, 'one', hour)).toMatchObject({ state: 'begun' });
    await store.finish('a', '1', undefined);
    await store.forget('A', 'one');
    await store.giveUp('ä', 'one');
    expect(await statesOf(store, keys)).toEqual(['done', 'begun', 'unfinished', 'running']);
  });

  it.each([
    ['a takeover', (store, key) => store.begin(key, 'new', takeOver), 'running'],
    ['finish', (store, key) => store.finish(key, '1', undefined), 'done'],
    ['forget', (store, key) => store.forget(key, 'crashed'), 'begun'],
  ])('O2: %s leaves the unfinished runs of similar keys alone', async (_, change, state) => {
    const store = make();
    for (const key of ['k_', ...SIMILAR_KEYS]) await crash(store, key);
    await change(store, 'k_');
    expect(await statesOf(store, ['k_', ...SIMILAR_KEYS])).toEqual([
      state,
      ...SIMILAR_KEYS.map(() => 'unfinished'),
    ]);
  });

  it('O1: giveUp leaves the runs of similar keys alone', async () => {
    const store = make();
    for (const key of ['k_', ...SIMILAR_KEYS]) await store.begin(key, 'one', hour);
    await store.giveUp('k_', 'one');
    expect(await statesOf(store, ['k_', ...SIMILAR_KEYS])).toEqual([
      'unfinished',
      ...SIMILAR_KEYS.map(() => 'running'),
    ]);
  });

  it('deletes the results that have expired, or whose first finish is old enough', async () => {
    const store = make();
    await store.finish('expired', '1', SHORT_MS);
    await store.begin('old', 'one', hour);
    await store.finish('old', '1', undefined);
    await pause();
    await store.deleteExpired();
    expect(await store.deleteOlderThan(LONG_MS)).toBe(0);
    await store.finish('old', '2', undefined);
    expect(await store.deleteOlderThan(4 * SHORT_MS)).toBe(1);
    expect(await statesOf(store, ['expired', 'old'])).toEqual(['begun', 'begun']);
  });

  it('O1: deleteOlderThan keeps a run that has replaced an old result', async () => {
    const store = make();
    await store.finish('k', '1', SHORT_MS);
    await pause();
    await store.begin('k', 'two', hour);
    expect(await store.deleteOlderThan(0)).toBe(0);
    expect(await statesOf(store, ['k'])).toEqual(['running']);
  });

  it('cleans up neither runs without a result, nor results that it must still keep', async () => {
    const [store, keys] = [make(), ['running', 'unfinished', 'for an hour', 'forever']];
    for (const key of keys) await store.begin(key, 'one', hour);
    await store.giveUp('unfinished', 'one');
    await store.deleteOlderThan(0);
    // A result that arrives after `runMs` must not inherit the run's deadline.
    for (const key of keys.slice(2)) await store.giveUp(key, 'one');
    await store.finish('for an hour', '1', HOUR_MS);
    await store.finish('forever', '1', undefined);
    await store.deleteExpired();
    await store.deleteOlderThan(HOUR_MS);
    expect(await store.unfinished()).toEqual([{ key: 'unfinished', run: 'one' }]);
    expect(await statesOf(store, keys)).toEqual(['running', 'unfinished', 'done', 'done']);
  });
}
