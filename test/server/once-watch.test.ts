import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sqliteOnceStore } from '../../src/once/index.ts';
import { LIMIT } from '../../src/once/open-runs.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { ServerMetrics } from '../../src/server/metrics.ts';
import { addOnceGauges } from '../../src/server/once/metrics.ts';
import { MAX_RUNS, OnceWatch } from '../../src/server/once/watch.ts';
import { SimulatedTime } from '../../src/testing/index.ts';

/** Watches a table whose scans take `scan.ms` of simulated time. */
function watching() {
  const time = new SimulatedTime();
  const clock = time.clock();
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  const store = sqliteOnceStore(db);
  const scan = { ms: 1, count: 0, fails: false };
  const list = async (limit: number) => {
    scan.count += 1;
    const runs = await store.list({ [LIMIT]: limit } as object);
    await sleep(clock, scan.ms);
    if (scan.fails) throw new Error('no route to host');
    return { runs, caution: undefined };
  };
  const watch = new OnceWatch({ isNamed: false, list, settle: store.settle }, clock);
  const crash = (key: string) => store.begin(key, 'r', { runMs: 0, takeOver: false });
  const view = async () => (await Promise.all([watch.view(), time.advance(2000)]))[0];
  return { time, clock, db, scan, watch, crash, view };
}

describe("the server's read of the runs of once", () => {
  it('takes about 2 % of the time, however many viewers there are', async () => {
    const { scan, watch, view } = watching();
    scan.ms = 1000;
    for (let poll = 0; poll < 500; poll += 1) await Promise.all([watch.view(), watch.view(), view()]);
    expect(scan.count).toBeLessThanOrEqual(23);
  });

  it('shows a new unknown outcome within a minute, even if the last reads were slow', async () => {
    const { time, scan, crash, view } = watching();
    scan.ms = 10_000;
    while (scan.count < 4) await view();
    await time.advance(10_000);
    scan.ms = 1;
    crash('charge');
    await time.advance(60_000);
    expect((await view()).runs).toHaveLength(1);
  });

  it('exports how long the oldest unknown outcome had been unknown at the read', async () => {
    const { time, clock, db, watch, crash } = watching();
    const metrics = new ServerMetrics(0);
    const refresh = addOnceGauges(metrics, watch, clock);
    const seconds = async () => {
      await Promise.all([refresh(), time.advance(1000)]);
      return Math.round(Number(/^pawl_once_unknown_seconds (.*)$/m.exec(metrics.text())?.[1]));
    };
    for (const [key, ageMs] of Object.entries({ old: 300_000, young: 20_000 })) {
      crash(key);
      db.prepare('UPDATE pawl_once SET until = ? WHERE key = ?').run(Math.floor(clock.wallMs()) - ageMs, key);
    }
    const ages = [await seconds()];
    for (const key of ['old', 'young']) {
      watch.noteSettled({ key, run: 'r' });
      ages.push(await seconds());
    }
    expect(ages).toEqual([300, 20, 0]);
  });

  it('reports a read that hangs, and starts no second one', async () => {
    const { time, scan, view } = watching();
    expect((await view()).state).toBe('complete');
    scan.ms = 600_000;
    await time.advance(3_600_000);
    expect((await view()).state).toBe('reading');
    await time.advance(60_000);
    expect([(await view()).state, scan.count]).toEqual(['unreadable', 2]);
  });

  it('stops vouching for its last result when a read is 15 seconds late', async () => {
    const { time, scan, view } = watching();
    await view();
    scan.ms = 40_000;
    await time.advance(4000);
    expect((await view()).state).toBe('complete');
    await time.advance(13_000);
    expect((await view()).state).toBe('reading');
    await time.advance(25_000);
    expect((await view()).state).toBe('complete');
  });

  it('backs off after a failure, and recovers within 10 seconds', async () => {
    const { time, scan, view } = watching();
    Object.assign(scan, { ms: 1400, fails: true });
    for (let poll = 0; poll < 4; poll += 1) expect((await view()).problem).toBe('no route to host');
    scan.fails = false;
    await time.advance(4000);
    expect([(await view()).state, scan.count]).toEqual(['complete', 2]);
  });

  it("doesn't bring back a run that was settled during the read", async () => {
    const { scan, watch, crash, view } = watching();
    crash('charge');
    scan.ms = 3000;
    await view();
    watch.noteSettled({ key: 'charge', run: 'r' });
    expect(await view()).toMatchObject({ state: 'complete', runs: [] });
  });

  it('says so if there are more runs than it reads', async () => {
    const { crash, view } = watching();
    for (let i = 0; i < MAX_RUNS + 5; i += 1) crash(`charge-${i}`);
    const { state, runs } = await view();
    expect([state, runs.length]).toEqual(['partial', MAX_RUNS]);
  });
});
