import { describe, expect, it } from 'vitest';
import { historyOf } from '../../src/core/jobs/history.ts';
import { decodeJob } from '../../src/core/jobs/shapes.ts';
import { jobState } from '../../src/core/jobs/status.ts';
import { cursorOf, transition } from '../../src/core/jobs/transition.ts';

const HOUR = 3_600_000;
const at = (hour: number) => Date.UTC(2027, 2, 1) + hour * HOUR;
const cursorAt = (hour: number) => ({ doneMs: at(hour), tickMs: at(hour), nextMs: at(hour + 1) });
const schedule = { periodMs: HOUR };

describe('an instance that has read an hourly job after its tick at 01:00', () => {
  const job = { schedule, cursor: cursorAt(1) };
  const move = { from: job.cursor, schedule, cursor: job.cursor, gaps: [] };
  const start = (changes = {}) => ({
    kind: 'start',
    tick: { atMs: at(2), nextMs: at(3), takeOver: true, move: { ...move, ...changes } },
    owner: {},
    slot: 0,
  });
  const pause = { sinceMs: at(1.5), untilMs: at(2.2), resumed: true, by: 'ada', earlierMs: 0 };

  it.each([
    ['J4: starts the next tick', job, start(), true],
    ['J1: not if the cursor has moved since', { ...job, cursor: cursorAt(2) }, start(), false],
    [
      'J7: not if another tick has been tried since',
      { ...job, lastRun: { tickMs: at(1.9) } },
      start(),
      false,
    ],
    ['J9: not if it has stalled through a pause that skips that tick', { ...job, pause }, start(), false],
    [
      'J7: unless it has catchUpMs',
      { ...job, pause },
      start({ schedule: { ...schedule, catchUpMs: HOUR } }),
      true,
    ],
    ["J1: can't move the cursor back", job, { kind: 'move', move: { ...move, cursor: cursorAt(0) } }, false],
    [
      "J4: can't move it past the present",
      job,
      { kind: 'move', move: { ...move, cursor: cursorAt(3) } },
      false,
    ],
    [
      "J5: can't give up a tick for a pause that has ended since",
      { ...job, pause: { ...pause, untilMs: at(1.9) } },
      {
        kind: 'move',
        move: { ...move, cursor: cursorAt(2), gaps: [{ outcome: 'paused', tickMs: at(2), untilMs: at(2) }] },
      },
      false,
    ],
  ])('%s', (_, stored, event, isAccepted) => {
    expect(typeof transition(stored, event, at(2.5))).toBe(isAccepted ? 'object' : 'string');
  });
});

describe('a job of format 2', () => {
  const stored = (record: object) => JSON.stringify({ format: 2, ...record });
  const read = (fields: object, lock: object) =>
    decodeJob('job/x', stored({ firstMs: at(1), takeOver: false, ...fields }), lock);
  const run = (hour: number, labels = {}) => ({
    tickMs: at(hour),
    startMs: at(hour + 0.5),
    owner: { host: 'web', 'pawl.nextTickMs': String(at(hour + 1)), ...labels },
  });

  it('U2: shows the ticks that maxLateMs has dropped as dropped, and not as runs', () => {
    const dropped = (hour: number) => ({
      ...run(hour, { 'pawl.dropped': 'true' }),
      outcome: 'failed',
      durationMs: 0,
    });
    const job = read({ schedule, lastRun: dropped(2) }, { doneTickMs: at(2) });
    expect(jobState('x', job, at(2.6))).toMatchObject({ status: 'failed', lastRun: null, nextTickMs: at(3) });
    expect(historyOf(job, [{ key: 'ran/x/0', value: stored(dropped(1)) }])).toMatchObject([
      { tickMs: at(2), outcome: 'dropped' },
      { tickMs: at(1), outcome: 'dropped' },
    ]);
  });

  it('U2, J2: keeps the tick of a grant done, unless that grant is undone', () => {
    const markedTick = { atMs: at(2), before: { tickMs: at(1), untilMs: at(1) } };
    const job = read(
      { running: { ...run(2), owner: {}, slot: 0 } },
      { doneTickMs: at(2), holders: [{ markedTick }] },
    );
    const ends = [
      job,
      ...[{ kind: 'end' }, { kind: 'undo' }].map((event) => transition(job, event, at(2.6))),
    ];
    expect(ends.map((each) => cursorOf(each).tickMs)).toEqual([2, 2, 1].map(at));
  });
});
