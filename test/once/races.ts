/** Stops a call of a store before each of its requests in turn, and lets a rival act on the same key meanwhile. */

import { expect, it } from 'vitest';
import { memoryOnceStore } from '../../src/once/index.ts';

type Call = (store, key: string) => unknown;

const HOUR_MS = 3_600_000;
const begin = (run: string) => (store, key) => store.begin(key, run, { runMs: HOUR_MS, takeOver: false });
const takeOver = (run: string) => (store, key) => store.begin(key, run, { runMs: HOUR_MS, takeOver: true });
const finish = (value: string, keepMs?: number) => (store, key) => store.finish(key, value, keepMs);
const giveUp = (run: string) => (store, key) => store.giveUp(key, run);
const forget = (run: string) => (store, key) => store.forget(key, run);
const deleteExpired = (store) => store.deleteExpired();
/** Drops the count, which includes the keys of earlier rounds. */
const deleteResults = (store) => {
  const count = store.deleteOlderThan(0);
  return count instanceof Promise ? count.then(() => {}) : undefined;
};

/** Blocks, because the races on SQLite are synchronous. */
const outlastKeepMs = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);

const RUNNING = [begin('first')];
const CRASHED = [...RUNNING, giveUp('first')];
const FINISHED = [...RUNNING, finish('1')];
const EXPIRED = [...RUNNING, finish('1', 1), outlastKeepMs];

/** Each row has a title, the calls that come before the race, the call that is stopped, and the rival's calls. */
const RACES: [string, Call[], Call, Call[]][] = [
  ['O1: two calls begin a new key', [], begin('slow'), [begin('rival')]],
  ['O1: two calls take over a crashed run', CRASHED, takeOver('slow'), [takeOver('rival')]],
  ['O1: two calls replace an expired result', EXPIRED, begin('slow'), [begin('rival')]],
  ['O1: a run gives up while another takes over', CRASHED, giveUp('first'), [takeOver('rival')]],
  ['O1: a run is forgotten while another takes over', CRASHED, forget('first'), [takeOver('rival')]],
  ['O1: a call begins while the running one is forgotten', RUNNING, begin('slow'), [forget('first')]],
  ['O1: deleteExpired meets a new run', EXPIRED, deleteExpired, [begin('rival')]],
  ['O1: deleteOlderThan meets a new run', EXPIRED, deleteResults, [begin('rival')]],
  ['O2: a call takes over a run that is being forgotten', CRASHED, takeOver('slow'), [forget('first')]],
  [
    "O2: a call that mustn't repeat meets a new crash",
    EXPIRED,
    begin('slow'),
    [begin('rival'), giveUp('rival')],
  ],
  [
    'O2: a call that may repeat meets a new crash',
    EXPIRED,
    takeOver('slow'),
    [begin('rival'), giveUp('rival')],
  ],
  ['O3: a call takes over a run that is finishing', CRASHED, takeOver('slow'), [finish('2')]],
  ['O3: a new run meets the result of an earlier one', [], begin('slow'), [finish('2')]],
  ['O3: two runs finish', RUNNING, finish('1'), [finish('2')]],
  ['O3: a run gives up while another finishes', RUNNING, giveUp('first'), [finish('2')]],
  ['O3: a run is forgotten while another finishes', RUNNING, forget('first'), [finish('2')]],
  ['O3: deleteExpired meets a new result', EXPIRED, deleteExpired, [begin('rival'), finish('2')]],
  ['O3: a late finish meets a cleanup and a new run', FINISHED, finish('2'), [deleteResults, begin('rival')]],
];

/** Shows what a race has left behind. */
const lookAfterwards = begin('later');

/** What the race may result in: the call takes effect in one step, before, between or after the rival's calls. */
function serialOutcomes(before: Call[], call: Call, rivals: Call[]): unknown[][] {
  return Array.from({ length: rivals.length + 1 }, (_, position) => {
    const store = memoryOnceStore();
    for (const each of before) each(store, 'k');
    const results = rivals.toSpliced(position, 0, call).map((each) => each(store, 'k'));
    return [results[position], ...results.toSpliced(position, 1), lookAfterwards(store, 'k')];
  });
}

/**
 * Defines the tests that each call of a store is atomic, even if it takes several requests.
 *
 * @param make returns an empty `store`, and `race(step, call, rivals)`. That runs the rivals just before the call's request
 *   number `step`, and returns the results of the call and of each rival, or `undefined` if the call needs fewer requests.
 */
export function keepsCallsAtomic(make): void {
  it.each(RACES)('%s, and the outcome is that of one after the other', async (_, before, call, rivals) => {
    const { store, race } = await make();
    const allowed = serialOutcomes(before, call, rivals);
    for (let step = 1; ; step += 1) {
      const key = `key ${step}`;
      const onKey = (each: Call) => (store) => each(store, key);
      for (const each of before) await each(store, key);
      const results = await race(step, onKey(call), rivals.map(onKey));
      if (results === undefined) return expect(step).toBeGreaterThan(1);
      const outcome = [...results, await lookAfterwards(store, key)];
      expect(allowed, `${JSON.stringify(outcome)} at request ${step}`).toContainEqual(outcome);
    }
  });
}
