import { readFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../src/engines/engine.ts';
import { bootIdAt } from '../../../src/runtime/clock.ts';
import { MachineClock, newPath, open, put, until, write } from './sqlite-fixture.ts';

const HOUR_MS = 3_600_000;
/** How much longer than its TTL a session may live, in ms. The machine's uptime is not more exact than this. */
const GRAIN_MS = 16;

/** Whether a commit finds the session alive. */
async function isAlive(engine: Engine, id: string): Promise<boolean> {
  const [result] = await engine.commit([write({ alive: [id], puts: [{ key: 'key', value: id }] })]);
  return result?.kind === 'committed';
}

describe('sessions in SQLite', () => {
  it('S3: expire according to the machine’s uptime', async () => {
    const clock = new MachineClock();
    const engine = await open(newPath(), { clock });
    await engine.openSession('session', 1000);
    clock.sinceBoot += 1000;
    expect(await engine.keepAlive(['session'])).toEqual(new Set(['session']));
    // The stored time may be rounded. So wait a little longer than the TTL.
    clock.sinceBoot += 1000 + GRAIN_MS;
    expect(await engine.keepAlive(['session'])).toEqual(new Set());
  });

  it('are unaffected by jumps of the wall clock in either direction', async () => {
    const clock = new MachineClock();
    const engine = await open(newPath(), { clock });
    await engine.openSession('session', 1000);
    for (const stepMs of [24 * HOUR_MS, -1000 * HOUR_MS]) {
      clock.wall += stepMs;
      expect(await engine.keepAlive(['session'])).toEqual(new Set(['session']));
    }
    await engine.openSession('other', 1000);
    clock.wall -= 24 * HOUR_MS;
    clock.sinceBoot += 1000 + GRAIN_MS;
    expect(await engine.keepAlive(['session', 'other'])).toEqual(new Set());
  });

  it('get a full TTL again after a reboot', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const before = await open(path, { clock });
    await before.openSession('almost-over', 1000);
    await before.openSession('long', HOUR_MS);
    clock.sinceBoot += 900;
    await before.close();

    Object.assign(clock, { boot: 'boot-2', sinceBoot: 20_000 });
    const after = await open(path, { clock });
    clock.sinceBoot += 1000;
    expect(await after.keepAlive(['almost-over', 'long'])).toEqual(new Set(['almost-over', 'long']));
    clock.sinceBoot += 1000 + GRAIN_MS;
    expect(await after.keepAlive(['almost-over', 'long'])).toEqual(new Set(['long']));
    clock.sinceBoot += HOUR_MS + GRAIN_MS;
    expect(await after.keepAlive(['long'])).toEqual(new Set());
  });

  it('are extended only by the first process that opens the file after a reboot', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const before = await open(path, { clock });
    await before.openSession('session', 1000);
    await before.close();
    Object.assign(clock, { boot: 'boot-2', sinceBoot: 20_000 });
    await open(path, { clock });
    clock.sinceBoot += 600;
    const second = await open(path, { clock });
    clock.sinceBoot += 400 + GRAIN_MS;
    expect(await second.keepAlive(['session'])).toEqual(new Set());
  });

  it('S3: stay ended after a reboot', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const before = await open(path, { clock });
    for (const id of ['ended', 'expired', 'refused']) await before.openSession(id, 1000);
    await before.endSession('ended');
    clock.sinceBoot += 1000 + GRAIN_MS;
    expect(await before.keepAlive(['expired'])).toEqual(new Set());
    const refused = await before.commit([write({ alive: ['refused'], puts: [{ key: 'key', value: '' }] })]);
    expect(refused).toEqual([{ kind: 'sessionsEnded', sessions: ['refused'] }]);
    await before.close();

    Object.assign(clock, { boot: 'boot-2', sinceBoot: 0 });
    const after = await open(path, { clock });
    expect(await after.keepAlive(['ended', 'expired', 'refused'])).toEqual(new Set());
    for (const id of ['ended', 'expired', 'refused']) expect(await after.openSession(id, 1000)).toBe(false);
  });

  it('S3: stay ended if the uptime jumps back', async () => {
    const clock = new MachineClock();
    const engine = await open(newPath(), { clock });
    await engine.openSession('session', 1000);
    expect(await isAlive(engine, 'session')).toBe(true);
    let told = false;
    engine.watchEndings(() => {
      told = true;
    });
    clock.sinceBoot += 2000;
    await until(() => told);
    clock.sinceBoot -= 2000;
    expect(await isAlive(engine, 'session')).toBe(false);
  });

  it('S3: have the same state for all engines on a file, under random operations', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const engines = [await open(path, { clock }), await open(path, { clock })];
    const step = fc.record({
      engine: fc.nat({ max: 1 }),
      ms: fc.integer({ min: 50, max: 300 }),
      what: fc.constantFrom('commit', 'commit', 'commit', 'open', 'renew', 'wait', 'wait', 'end'),
    });
    let runs = 0;
    const check = fc.property(fc.array(step, { minLength: 8, maxLength: 20 }), async (steps) => {
      const id = `session-${runs++}`;
      let [ttlMs, expiresMs, ended] = [0, 0, false];
      const last = (forMs: number) => {
        [ttlMs, expiresMs] = [forMs, clock.sinceBoot + forMs + GRAIN_MS];
      };
      await engines[0]?.openSession(id, 200);
      last(200);
      for (const { engine: index, ms, what } of steps) {
        const engine = engines[index] as Engine;
        // A session ends only when an engine looks at it after its TTL.
        if (what !== 'wait') ended ||= clock.sinceBoot >= expiresMs;
        if (what === 'open') {
          expect(await engine.openSession(id, ms)).toBe(!ended);
          last(ms);
        } else if (what === 'renew') {
          expect(await engine.keepAlive([id])).toEqual(new Set(ended ? [] : [id]));
          last(ttlMs);
        } else if (what === 'end') {
          await engine.endSession(id);
          ended = true;
        } else if (what === 'wait') clock.sinceBoot += ms / 2;
        else expect(await isAlive(engine, id)).toBe(!ended);
      }
    });
    await fc.assert(check, { numRuns: 200 });
  });

  it('L1: expire on time even if a wall-clock change gives processes different boot IDs', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const [early, late] = [1_700_000_029_999, 1_700_000_030_001];
    for (const wall of [early, late, early, late]) {
      clock.boot = bootIdAt(wall);
      const engine = await open(path, { clock });
      await engine.openSession('session', 1000);
      clock.sinceBoot += 400;
    }
    // Nobody has renewed the session. No engine has taken the change of the wall clock for a restart of the machine.
    clock.boot = bootIdAt(early);
    const engine = await open(path, { clock });
    clock.sinceBoot += 600 + GRAIN_MS;
    expect(await isAlive(engine, 'session')).toBe(false);

    // If two engines disagree about the start of the machine, a session gets its whole TTL again. This happens only once.
    await engine.openSession('other', 1000);
    clock.boot = bootIdAt(late + HOUR_MS);
    const other = await open(path, { clock });
    for (let i = 0; i < 10; i += 1) {
      await put(engine, 'key', 'value');
      await put(other, 'key', 'value');
      clock.sinceBoot += 102;
    }
    expect(await isAlive(engine, 'other')).toBe(false);
  });

  it('L1: are reported to one engine when they end, and again if they are not cleaned up', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const engines = [await open(path, { clock }), await open(path, { clock }), await open(path, { clock })];
    const told: string[] = [];
    const stops = engines.map((engine) => engine.watchEndings((ids) => told.push(...ids)));
    const [engine] = engines as [Engine];
    for (const id of ['ended', 'expired', 'alive']) await engine.openSession(id, 1000);
    await engine.endSession('ended');
    clock.sinceBoot += 500;
    await engine.keepAlive(['alive']);
    clock.sinceBoot += 500 + GRAIN_MS;
    await until(() => told.length === 2);
    await delay(300);
    expect(told.toSorted()).toEqual(['ended', 'expired']);
    await engine.forgetSessions(['ended']);
    await engine.keepAlive(['alive']);
    clock.sinceBoot += 4900;
    await engine.openSession('alive', HOUR_MS);
    await delay(300);
    expect(told).toHaveLength(3);
    clock.sinceBoot += 100;
    await until(() => told.length === 4);
    expect(told.slice(2)).toEqual(['alive', 'expired']);
    for (const stop of stops) stop();
  });

  it('are polled without writing, and five engines report each expiry only once', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const engines = await Promise.all(Array.from({ length: 5 }, () => open(path, { clock })));
    const told: string[] = [];
    for (const engine of engines) engine.watchEndings((ids) => told.push(...ids));
    const [engine] = engines as [Engine];
    const ids = Array.from({ length: 1000 }, (_, i) => `session-${i}`);
    await Promise.all(ids.map((id) => engine.openSession(id, 1000)));
    const before = readFileSync(`${path}-wal`);
    await delay(300);
    expect(readFileSync(`${path}-wal`).equals(before)).toBe(true);
    clock.sinceBoot += 1000 + GRAIN_MS;
    await until(() => told.length >= ids.length);
    await delay(300);
    expect(told.toSorted()).toEqual(ids.toSorted());
  });

  it('are checked without a write, except to record an expiry', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const [engine, other] = [await open(path, { clock }), await open(path, { clock })];
    await engine.openSession('holder', 1000);
    const version = await put(engine, 'lock', 'held');
    const before = readFileSync(`${path}-wal`);
    const ask = () => other.commit([write({ alive: ['holder'], conditions: [{ key: 'lock', version }] })]);
    expect(await ask()).toEqual([{ kind: 'committed', version }]);
    expect(readFileSync(`${path}-wal`).equals(before)).toBe(true);
    clock.sinceBoot += 1000 + GRAIN_MS;
    // The session has ended after its TTL, although no engine has looked at it since.
    expect(await ask()).toEqual([{ kind: 'sessionsEnded', sessions: ['holder'] }]);
    const after = readFileSync(`${path}-wal`);
    expect(await ask()).toEqual([{ kind: 'sessionsEnded', sessions: ['holder'] }]);
    expect(readFileSync(`${path}-wal`).equals(after)).toBe(true);
  });

  it('leave no rows after their cleanup, and undelivered messages are pruned', async () => {
    const path = newPath();
    const clock = new MachineClock();
    const engine = await open(path, { clock });
    const ids = Array.from({ length: 50 }, (_, i) => `session-${i}`);
    for (const id of ids) await engine.openSession(id, 1000);
    clock.sinceBoot += 2000;
    await engine.keepAlive(ids);
    await engine.forgetSessions(ids);
    for (const _ of ids) {
      await engine.commit([write({ messages: [{ inbox: 'nobody', text: 'hello' }] })]);
      clock.sinceBoot += 1000;
    }
    const db = new DatabaseSync(path);
    const count = (table: string) => db.prepare(`SELECT count(*) AS n FROM ${table}`).get()?.n;
    expect(count('session')).toBe(0);
    expect(count('message')).toBeLessThanOrEqual(12);
    db.close();
    expect(await engine.keepAlive(ids)).toEqual(new Set());
    await put(engine, 'key', 'value');
  });
});
