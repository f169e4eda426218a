import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { once } from '../../src/once/index.ts';

const [REFUSE, REPEAT] = [{ onCrash: 'refuse' }, { onCrash: 'repeat' }] as const;
const MISMATCH = 'PAWL_ONCE_MISMATCH';
const timeOut = () => Promise.reject(new Error('The provider has timed out.'));

/** @returns the result, or the error's code */
export function pay(store, input: unknown, operation: () => unknown = () => 'again', options = {}) {
  return once(store, 'k', operation, { ...REFUSE, input, ...options }).catch(({ code }) => code);
}

/** Starts a payment that runs until you call `end`. */
export async function startPayment(store, options = {}) {
  const [began, ended] = [Promise.withResolvers(), Promise.withResolvers()];
  const result = pay(store, 5, () => began.resolve() ?? ended.promise, options);
  await Promise.race([began.promise, result]);
  return { result, end: (value: unknown) => ended.resolve(value) ?? result };
}

async function crashedRun(store, options = {}): Promise<string> {
  await pay(store, 5, timeOut, options);
  return (await store.list({ key: 'k' }))[0].run;
}

/** What `input`, `waitMs`, `list` and `settle` need from each of Pawl's stores. `make` returns an empty one. */
export function keepsTheCallContract(make): void {
  it('O8: rejects another input while a run is going, and after its result', async () => {
    const store = await make();
    const payment = await startPayment(store);
    expect([await pay(store, 6), await pay(store, 5)]).toEqual([MISMATCH, 'PAWL_ONCE_RUNNING']);
    await payment.end(undefined);
    expect([await pay(store, 6), await pay(store, 5), await pay(store)]).toEqual([
      MISMATCH,
      undefined,
      undefined,
    ]);
  });

  it('O8: only lets the same input take over a crashed run', async () => {
    const store = await make();
    await crashedRun(store);
    expect(await pay(store, 6, undefined, REPEAT)).toBe(MISMATCH);
    expect(await pay(store, 5, ({ repeat }) => repeat, REPEAT)).toBe(true);
    expect(await pay(store, 6)).toBe(MISMATCH);
  });

  it('O8: accepts any input for a record without one, even if the key had a hash before it expired', async () => {
    const store = await make();
    await pay(store, 5, () => 'expires', { keepMs: 500 });
    await sleep(550);
    await pay(store, undefined, () => 'paid');
    expect(await pay(store, 6)).toBe('paid');
  });

  it('O1: gives a double click the first result if it has a waitMs, and polls with reads', async () => {
    const store = await make();
    const [payment, begin] = [await startPayment(store), vi.fn(store.begin)];
    expect(await pay(store, 5, undefined, { waitMs: 50 })).toBe('PAWL_ONCE_RUNNING');
    const click = pay({ ...store, begin }, 5, undefined, { waitMs: 60_000 });
    await sleep(200);
    await payment.end('paid');
    expect(await click).toBe('paid');
    expect(begin.mock.calls.length).toBeLessThanOrEqual(2);
  });

  it("O9: lists a running payment with its process, and doesn't settle it", async () => {
    const [store, fromMs] = [await make(), Date.now()];
    const payment = await startPayment(store);
    const [listed] = await store.list();
    expect(listed).toMatchObject({ key: 'k', state: 'running', host: hostname(), pid: process.pid });
    expect(listed).toMatchObject({ overdueSinceMs: null, keepMs: null, isRenewed: true });
    expect(listed.startedAtMs).toBeGreaterThanOrEqual(fromMs);
    expect(await store.list({ key: 'other' })).toEqual([]);
    await expect(store.settle('k', { run: listed.run, happened: false })).rejects.toMatchObject({
      code: 'PAWL_ONCE_RUNNING',
    });
    await payment.end('paid');
    expect(await store.list()).toEqual([]);
  });

  it('O9: lists the error of a run without its password, until a repeat replaces it', async () => {
    const store = await make();
    const cause = new Error('$set ? \\ \0 拒否 😀 smtp://shop:hunter2@mail');
    await pay(store, 5, () => Promise.reject(new TypeError('fetch failed', { cause })));
    expect(await store.list()).toMatchObject([
      {
        state: 'unfinished',
        pid: process.pid,
        error: 'fetch failed: $set ? \\ \0 拒否 😀 smtp://shop:…@mail',
      },
    ]);
    expect(await pay(store, 6, undefined, REPEAT)).toBe(MISMATCH);
    expect(await pay(store, 5, async () => 'error' in (await store.list())[0], REPEAT)).toBe(false);
  });

  it('O8, O9: settles only the named run, and keeps its hash', async () => {
    const store = await make();
    const run = await crashedRun(store);
    await expect(store.settle('k', { run: 'other', happened: false })).rejects.toThrow('another run');
    await store.settle('k', { run, happened: true, value: { id: 1 } });
    await expect(store.settle('k', { run, happened: false })).rejects.toThrow('no run to settle');
    expect([await pay(store, 5), await pay(store, 6)]).toEqual([{ id: 1 }, MISMATCH]);
  });

  it("O9: applies the run's keepMs to a settled result", async () => {
    const store = await make();
    await store.settle('k', { run: await crashedRun(store, { keepMs: 10 }), happened: true });
    await sleep(50);
    expect(await pay(store, 6)).toBe('again');
  });

  it.each([60_000, null])("O9: lets settle replace the run's keepMs with %s", async (keepMs) => {
    const store = await make();
    const run = await crashedRun(store, { keepMs: 10, runMs: 60_000 });
    expect(await store.list()).toMatchObject([{ keepMs: 10, isRenewed: false }]);
    for (const wrong of [
      { happened: true, keepMs: 0 },
      { happened: true, keepMs: '1h' },
      { happened: false, keepMs: 5 },
    ])
      await expect(store.settle('k', { run, ...wrong })).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
    await store.settle('k', { run, happened: true, value: 'paid', keepMs });
    await sleep(50);
    expect(await pay(store, 5)).toBe('paid');
  });

  it('O9: lets one of several operators free the key', async () => {
    const store = await make();
    const run = await crashedRun(store);
    const outcomes = await Promise.allSettled(
      [1, 2, 3].map(() => store.settle('k', { run, happened: false })),
    );
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    expect(await pay(store, 6)).toBe('again');
  });
}
