import { describe, it } from 'vitest';
import { open } from '../../src/client/open.ts';
import { clockAt } from './clock-at.ts';
import { LIVE_TTL_MS } from './dumps/dump.ts';
import { startSaved } from './saved.ts';
import { casesOf } from './saving/recipes.ts';
import { openWith, TODAY } from './stores.ts';
import { haveStore } from './test-stores.ts';

// These tests share a process that SQLite can block, so their own leases must not depend on a renewal.
const LIVE = { ttlMs: LIVE_TTL_MS };
const WAIT = { ...LIVE, waitMs: 45_000 };

async function expectLiveHolders(expect, pawl, { tokens, exported }) {
  const holders = [{ token: tokens.held, owner: { host: 'old' } }];
  expect(await pawl.inspect('held')).toMatchObject({ holders, waiting: 1 });
  for (const name of ['held', 'shared', 'exported']) expect(await pawl.tryAcquire(name, LIVE)).toBeNull();
  expect((await pawl.acquire('shared', { ...WAIT, mode: 'shared' })).token).toBe(tokens.shared);
  expect((await pawl.semaphore('pool', 2).tryAcquire(LIVE)).token).toBeGreaterThan(tokens.pool);
  expect(await pawl.semaphore('pool', 2).tryAcquire(LIVE)).toBeNull();
  const names = (await Array.fromAsync(pawl.list())).map(({ name }) => name);
  expect(names).toEqual(expect.arrayContaining(['held', 'shared', 'pool', 'exported']));
  expect((await pawl.resume(exported)).token).toBeGreaterThanOrEqual(tokens.exported);
}

/** What outlives the sessions: the last break, ticks, the fence's tokens and the records of `once`. */
async function expectHistory(expect, { pawl, raise, once }, { report, counted }) {
  expect((await pawl.inspect('broken')).lastBreak).toMatchObject({ reason: 'it hangs' });
  if (report !== undefined) {
    expect((await pawl.inspect('counted')).doneTickMs).toBe(counted);
    expect(await pawl.oncePer('report', report, () => {})).toMatchObject({ ran: false, because: 'done' });
    expect(await pawl.oncePer('report', report + 1000, () => {}, LIVE)).toMatchObject({ ran: true });
  }
  for (const resource of ['invoice:42', '{user:1}:cart']) {
    await expect(raise(resource, 2n ** 53n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    await raise(resource, 2n ** 53n + 1n);
  }
  expect(await once('order 1', () => 'second')).toBe('first');
  await expect(once('order 9', () => 1)).rejects.toMatchObject({ code: 'PAWL_ONCE_UNFINISHED' });
}

describe.concurrent('a saved store', () => {
  for (const { layout, kind } of casesOf('everything')) {
    it.skipIf(!haveStore(kind))(
      `U2, S1, S2: that ${layout} wrote in ${kind} keeps its tokens, live holders, ticks and records`,
      async ({ expect }) => {
        await using store = await startSaved('everything', layout, kind);
        const { ticks, exported } = store.facts;
        const tokens = Object.fromEntries(
          Object.entries(store.facts.tokens).map(([name, text]) => [name, BigInt(text)]),
        );
        const today = await openWith(TODAY, store);
        try {
          // The holders of the last two are dead, and `delayed` has the highest token that the release granted.
          for (const name of ['used', 'dead', 'delayed'])
            expect((await today.pawl.acquire(name, WAIT)).token).toBeGreaterThan(tokens.delayed);
          await expectLiveHolders(expect, today.pawl, { tokens, exported });
          await expectHistory(expect, today, ticks);
        } finally {
          await today.close();
        }
      },
      180_000,
    );
  }
});

const HOUR_MS = 3_600_000;

/** Starts a saved hourly job a minute after `tickMs`, and waits until that tick is done. @returns the ticks that have run */
async function ticksAfterRestart(expect, engine, name: string, tickMs: number) {
  const ticks = [];
  await using pawl = open(engine, { clock: clockAt(() => tickMs + 60_000) });
  pawl.every(name, HOUR_MS, (_, tick) => ticks.push(tick.getTime()), { ...LIVE, onCrash: 'repeat' });
  await expect.poll(async () => (await pawl.inspect(name)).doneTickMs).toBe(tickMs);
  return ticks;
}

describe.concurrent('saved schedules and inputs', () => {
  for (const { layout, kind } of casesOf('schedules-and-inputs')) {
    it.skipIf(!haveStore(kind))(
      `U2, J4, O8: that ${layout} wrote in ${kind} still owe their next tick, and reject another input`,
      async ({ expect }) => {
        await using store = await startSaved('schedules-and-inputs', layout, kind);
        const { input, markMs, tickMs } = store.facts;
        const { pawl, engine, once, onceStore, close } = await openWith(TODAY, store);
        try {
          expect((await pawl.inspect('hourly')).job.lastRun).toMatchObject({ tickMs, outcome: 'succeeded' });
          for (const [name, owedMs] of Object.entries({
            waiting: markMs + HOUR_MS,
            hourly: tickMs + HOUR_MS,
          }))
            expect(await ticksAfterRestart(expect, engine, name, owedMs)).toEqual([owedMs]);

          expect(await once('paid', expect.unreachable, { input })).toBe('receipt');
          expect(await onceStore.list()).toMatchObject([{ key: 'failed' }]);
          for (const key of ['paid', 'failed'])
            await expect(once(key, expect.unreachable, { input: { cents: 600 } })).rejects.toMatchObject({
              code: 'PAWL_ONCE_MISMATCH',
            });
        } finally {
          await close();
        }
      },
      180_000,
    );
  }
});
