import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { open } from '../../src/client/open.ts';
import { MemoryStore, memoryEngine, SimulatedTime } from '../../src/testing/index.ts';
import { cronLibraries } from '../support/cron-libraries.ts';
import { SEED } from '../support/seed.ts';
import { settle } from '../support/settle.ts';
import { DAY, HOUR, MINUTE } from './schedule-scene.ts';

/** A time zone, when its clocks change, and the local hour that is skipped or repeated. */
const CHANGES = [
  ['Europe/Berlin', '2027-03-28T01:00Z', 2],
  ['Europe/Berlin', '2027-10-31T01:00Z', 2],
  ['America/New_York', '2027-03-14T07:00Z', 2],
  ['America/New_York', '2027-11-07T06:00Z', 1],
  ['America/Santiago', '2027-09-05T04:00Z', 0],
] as const;

/** Instances of one store, in simulated time that begins at `startMs`. */
function fleet(startMs: number, when, settings) {
  const [time, store] = [new SimulatedTime(), new MemoryStore()];
  const [runs, entries] = [[], []];
  const until = (atMs: number) => time.advance(atMs - startMs - time.nowMs);
  /** Runs an instance between two times. */
  async function serve(fromMs: number, toMs: number) {
    await until(fromMs);
    const clock = time.clock({ wallMs: startMs });
    const engine = memoryEngine({ store, clock });
    const pawl = open(engine, { clock, log: (entry) => entries.push(entry.message) });
    try {
      pawl.every('job', when, (_, tick) => runs.push(tick.toISOString()), settings);
      await until(toMs);
    } finally {
      await settle(time, pawl.close());
      await engine.close();
    }
  }
  return { serve, runs, entries };
}

/** The library's own ticks, each from the one before. */
function ticksBetween(when, fromMs: number, toMs: number): string[] {
  const ticks = [];
  for (let tick = when(new Date(fromMs)); tick <= toMs; tick = when(tick)) ticks.push(tick.toISOString());
  return ticks;
}

describe.each(Object.entries(cronLibraries()))(
  'every with %s, when the clocks change',
  { timeout: 300_000 },
  (_, scheduleOf) => {
    const minutes = (min: number, max: number) =>
      fc.integer({ min, max }).map((count) => count * MINUTE + 7000);

    it('J4: starts at any time around the change', async () => {
      const patterns = (hour: number, minute: number) => [
        `${minute} ${hour} * * *`,
        `${minute} ${hour} * * 0`,
        `${minute} * * * *`,
        '*/15 * * * *',
      ];
      const startsAt = fc.oneof(minutes(-180, 180), minutes(-8 * 1440, 1440));
      const property = fc.property(
        fc.constantFrom(...CHANGES),
        fc.nat(59),
        fc.nat(3),
        startsAt,
        async ([zone, change, hour], minute, which, offsetMs) => {
          const startMs = Date.parse(change) + offsetMs;
          const { serve, entries } = fleet(startMs, scheduleOf(patterns(hour, minute)[which], zone), {
            onCrash: 'skip',
          });
          await serve(startMs, startMs + 1000);
          expect(entries).toEqual([]);
        },
      );
      await fc.assert(property, { seed: SEED, numRuns: 300 });
    });

    it("J3, J4, J7: runs each of the library's ticks once, whenever its only instance restarts in that night", async () => {
      const property = fc.property(
        fc.constantFrom(...CHANGES),
        fc.nat(59),
        fc.constantFrom({ onCrash: 'skip' }, { onCrash: 'repeat' }, { onCrash: 'repeat', catchUpMs: DAY }),
        fc.uniqueArray(minutes(-150, 150), { minLength: 2, maxLength: 10 }),
        async ([zone, change, hour], minute, settings, offsets) => {
          const changeMs = Date.parse(change);
          const [startMs, endMs] = [changeMs - 1.5 * DAY, changeMs + DAY + 12 * HOUR];
          const when = scheduleOf(`${minute} ${hour} * * *`, zone);
          const { serve, runs, entries } = fleet(startMs, when, settings);
          // The instance stops and starts in turn at these times.
          const times = offsets.slice(offsets.length % 2).map((offsetMs) => changeMs + offsetMs);
          const edges = [startMs, ...times.sort((a, b) => a - b), endMs];
          for (let i = 0; i < edges.length; i += 2) await serve(edges[i], edges[i + 1]);
          expect([runs, entries]).toEqual([ticksBetween(when, startMs, endMs), []]);
        },
      );
      await fc.assert(property, { seed: SEED, numRuns: 60 });
    });

    it('J7: hands a backlog that begins with the tick that spring has moved to a changed schedule', async () => {
      const changeMs = Date.parse(CHANGES[0][1]);
      let when = scheduleOf('30 2 * * 0,5', 'Europe/Berlin');
      const { serve, runs } = fleet(changeMs - 2 * DAY, (after) => when(after), {
        onCrash: 'repeat',
        catchUpMs: DAY,
      });
      await serve(changeMs - 2 * DAY, changeMs - HOUR);
      const expected = [...runs, when(new Date(runs.at(-1))).toISOString()];
      when = scheduleOf('30 2 * * *', 'Europe/Berlin');
      await serve(changeMs + 3 * HOUR, changeMs + 4 * HOUR);
      expect(runs).toEqual(expected);
    });
  },
);
