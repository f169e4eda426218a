import { describe, expect, it } from 'vitest';
import { latestRun } from '../../src/core/jobs/labels.ts';
import { nextStep } from '../../src/recipes/jobs/every/next-step.ts';
import { NEVER, Timetable } from '../../src/recipes/jobs/every/timetable.ts';

const HOUR = 3_600_000;
/** All times in this file are hours since this midnight, and the schedule is hourly. */
const at = (hour: number) => Date.UTC(2026, 0, 1) + hour * HOUR;

/** A record whose latest run was for `tick`, and has named `next` as the following one. */
function ran(
  tick: number,
  outcome: string,
  { next = tick + 1, done = outcome === 'succeeded' ? tick : tick - 1, missedFrom } = {},
) {
  const owner = {
    ...(next !== null && { 'pawl.nextTickMs': String(at(next)) }),
    ...(missedFrom && { 'pawl.missedFromMs': String(at(missedFrom)) }),
  };
  const run = { tickMs: at(tick), startMs: at(tick), owner };
  const runs =
    outcome === 'running' ? { running: run, lastRun: null } : { running: null, lastRun: { ...run, outcome } };
  return { name: 'job', doneTickMs: done === null ? undefined : at(done), job: runs };
}

/** Adds a registration to a record. */
function registered(
  after: number,
  next: number,
  state = { name: 'job', job: { running: null, lastRun: null } },
) {
  return { ...state, job: { ...state.job, ticksAfterMs: at(after), nextTickMs: at(next) } };
}

const EMPTY = { name: 'job' };
/** The memory of an instance that has had the schedule for a while, and has last read this record. */
const having = (state, more = {}) => ({
  startMs: at(0.5),
  floorMs: at(0.5),
  doneMs: state.doneTickMs,
  seenRun: latestRun(state.job, state.doneTickMs),
  ...more,
});
const sleep = (until: number) => ({ kind: 'sleep', untilMs: at(until) });
const run = (tick: number, missedFrom?: number) => ({
  kind: 'run',
  tickMs: at(tick),
  missedFromMs: missedFrom && at(missedFrom),
});
const register = (from: number, next: number, more = {}) => ({
  kind: 'register',
  afterMs: at(from),
  nextMs: at(next),
  missedFromMs: undefined,
  replacesOther: false,
  ...more,
});
const POLL = { kind: 'poll' };

function expectStep(
  _title: string,
  state,
  now: number,
  step,
  { memory = { startMs: at(now) }, catchUpMs, repeats = false, logs, when = HOUR } = {},
) {
  const rules = { timetable: new Timetable(when, at(now)), catchUpMs, repeats };
  const decision = nextStep(Object.freeze(state), rules, Object.freeze(memory), at(now));
  expect(decision.step).toMatchObject(step);
  expect(decision.reports.map(({ what }) => what)).toEqual(logs ? [expect.stringContaining(logs)] : []);
}

describe('the first step of an instance', () => {
  const other = ran(1.25, 'succeeded', { next: 4.25 });
  it.each([
    ['registers a new job from its start', EMPTY, 3.5, register(3.5, 4), {}],
    ['owes what an earlier registration of its schedule owes', registered(1.5, 2), 3.5, run(3, 2), {}],
    [
      'registers again if it has started before that registration',
      registered(3.5, 4),
      3.6,
      register(2.5, 3),
      { memory: { startMs: at(2.5) } },
    ],
    ['owes what its own last run owes', ran(2, 'succeeded'), 3.5, run(3), {}],
    [
      'takes a run without a label for its own if the tick fits',
      ran(2, 'succeeded', { next: null }),
      3.5,
      run(3),
      {},
    ],
    ["registers if that tick doesn't fit", ran(2.25, 'succeeded', { next: null }), 3.5, register(3.5, 4), {}],
    [
      "registers if the tick fits, but the next one doesn't",
      ran(1, 'succeeded', { next: 25 }),
      3.5,
      register(3.5, 4),
      {},
    ],
    ["waits for another schedule's run before it registers", ran(1.25, 'running'), 3.5, POLL, {}],
    [
      'names the due tick that it leaves behind',
      other,
      5.5,
      register(5.5, 6, { missedFromMs: at(4.25) }),
      {},
    ],
    [
      'owes its closest tick instead with catchUpMs',
      other,
      5.5,
      { ...register(0, 4), afterMs: at(4) - 1 },
      { catchUpMs: HOUR },
    ],
    [
      'continues from its own last run in a rollback',
      registered(1.5, 9, ran(1, 'succeeded')),
      3.5,
      register(1, 2, { replacesOther: true }),
      {},
    ],
  ])('J4: %s', expectStep);
});

describe('a later step', () => {
  const [done, running] = [ran(2, 'succeeded'), ran(3, 'running')];
  const memory = having(done);
  const catchUp = { memory, catchUpMs: 3 * HOUR };
  it.each([
    ['J6: sleeps until the owed tick', done, 2.5, sleep(3), { memory }],
    ['J4: runs the owed tick', done, 3, run(3), { memory }],
    ['J5: runs the latest tick, and names the first that it misses', done, 50.5, run(50, 3), { memory }],
    ['J4: repeats an unfinished tick', ran(3, 'failed'), 3.5, run(3), { memory }],
    ['J4: leaves it once the next one is due', ran(3, 'failed'), 4, run(4, 3), { memory }],
    [
      'J5: names the backlog of an unfinished run if no tick is done',
      ran(3, 'lost', { done: null, missedFrom: 1 }),
      3.5,
      run(3, 1),
      {},
    ],
    [
      "J5: doesn't name ticks from before a change of the schedule",
      ran(9, 'failed', { done: 1.25 }),
      9.5,
      run(9),
      {},
    ],
    ['J3: polls during a run', running, 4.5, POLL, { memory }],
    [
      'J3: polls once more after it has seen that run lose its lease',
      ran(3, 'lost'),
      3.5,
      POLL,
      { memory: having(running) },
    ],
    ['J4: then repeats it', ran(3, 'lost'), 3.5, run(3), { memory: having(ran(3, 'lost')) }],
    ['J7: runs the oldest tick with catchUpMs', done, 7, run(3), catchUp],
    [
      'J7: stops once that has been outdated for longer',
      done,
      7.01,
      { kind: 'stop', owedMs: at(3) },
      { ...catchUp, logs: 'has stopped' },
    ],
    [
      'J7: continues from the tick that it remembers if the record is gone',
      EMPTY,
      4.5,
      run(3),
      { ...catchUp, logs: 'lost its record' },
    ],
    [
      'J5: forgets a first run that has been undone',
      registered(0.5, 1),
      2,
      run(2, 1),
      { memory: having(ran(1, 'running', { done: 1 })) },
    ],
    [
      "J3: doesn't repeat a tick that it has seen succeed if the store goes back to a snapshot",
      done,
      3.5,
      sleep(4),
      { memory: having(ran(3, 'succeeded')), logs: 'lost its record' },
    ],
    [
      "J7: does with 'repeat', because the job's writes may be gone too",
      done,
      3.5,
      run(3),
      { ...catchUp, repeats: true, memory: having(ran(3, 'succeeded')), logs: 'lost its record' },
    ],
    [
      "J3: doesn't repeat several ticks that it has seen start either",
      done,
      5.5,
      sleep(6),
      { ...catchUp, memory: having(ran(5, 'running', { done: 5 })), logs: 'lost its record' },
    ],
    [
      'J2: runs a tick whose grant has been undone',
      done,
      3.5,
      run(3),
      { memory: having(ran(3, 'running', { done: 3 })) },
    ],
    [
      'J4: runs a tick again after a reset to an earlier one',
      ran(3, 'succeeded', { done: 2 }),
      3.5,
      run(3),
      { memory: having(ran(3, 'succeeded')) },
    ],
    [
      "J3: doesn't repeat a tick that it has used up, even if the store has lost that",
      done,
      3.5,
      sleep(4),
      { memory: having(done, { usedMs: at(3) }) },
    ],
    [
      'J4: lowers what it remembers if its clock is set back',
      EMPTY,
      1.5,
      sleep(2),
      { memory: { startMs: at(9), floorMs: at(9), usedMs: at(10) } },
    ],
    [
      'J5: reports a tick from the future',
      ran(9, 'succeeded'),
      2.5,
      { ...sleep(3), kind: 'awaitReset' },
      { memory, logs: 'Check the clocks' },
    ],
    [
      'J8: gives way to another schedule that has just run',
      ran(2.9, 'succeeded'),
      3,
      sleep(4),
      { memory, logs: 'another schedule' },
    ],
    ["J4: doesn't in the second half of that schedule's gap", ran(2.1, 'succeeded'), 3, run(3), { memory }],
    [
      'J8: unless it has met that schedule before',
      ran(2.1, 'succeeded'),
      3,
      sleep(4),
      { memory: having(done, { hasMetOther: true }), logs: 'another schedule' },
    ],
    [
      "J4: doesn't if that schedule has missed its next tick",
      ran(2.9, 'succeeded', { next: 2.95 }),
      3,
      run(3),
      { memory },
    ],
    [
      'J4: ends after the last tick',
      done,
      2.5,
      { kind: 'sleep', untilMs: NEVER },
      { memory, when: () => null },
    ],
  ])('%s', expectStep);
});
