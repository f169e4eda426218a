import { expect, it } from 'vitest';

const HOUR_MS = 3_600_000;
const hour = { runMs: HOUR_MS, takeOver: false };

/** Defines the tests that every store of `once` must pass. @param make returns an empty store */
export function keepsTheStoreContract(make): void {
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
    expect(await store.begin('k', 'two', { ...hour, takeOver: true })).toEqual({
      state: 'begun',
      repeat: true,
    });
    // The second run has taken over. So the first run can no longer change the record.
    await store.giveUp('k', 'one');
    await store.forget('k', 'one');
    expect(await store.begin('k', 'three', { ...hour, takeOver: true })).toEqual({ state: 'running' });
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
    expect(await store.begin('k', 'two', { ...hour, takeOver: true })).toEqual({ state: 'done', value: '1' });
  });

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
    const states = await Promise.all(
      [...'abcdefgh'].map((run) => store.begin('k', run, { ...hour, takeOver: true })),
    );
    expect(states.map(({ state }) => state).sort()).toEqual(['begun', ...Array(7).fill('running')]);
  });

  it('keeps apart keys that differ only in case, accents or trailing spaces', async () => {
    const [store, keys] = [make(), ['a', 'A', 'ä', 'a ']];
    for (const key of keys) expect(await store.begin(key, 'one', hour)).toMatchObject({ state: 'begun' });
    await store.finish('a', '1', undefined);
    await store.forget('A', 'one');
    await store.giveUp('ä', 'one');
    const states = await Promise.all(keys.map(async (key) => (await store.begin(key, 'two', hour)).state));
    expect(states).toEqual(['done', 'begun', 'unfinished', 'running']);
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
    const states = await Promise.all(keys.map(async (key) => (await store.begin(key, 'two', hour)).state));
    expect(states).toEqual(['running', 'unfinished', 'done', 'done']);
  });
}
