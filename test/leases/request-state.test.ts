import { describe, expect, it } from 'vitest';
import { ClosedError, EngineUnavailableError, HeldError, SessionEndedError } from '../../src/errors/index.ts';
import { NEW, transition } from '../../src/leases/requests/request-state.ts';

const grants = Object.freeze([{ name: 'x', mode: 'exclusive', slot: 0, token: 1n }]);
const error = new HeldError('x');
const why = { cause: 'broken', reason: 'gone' };

const EVENTS = {
  start: { kind: 'start' },
  giveUp: { kind: 'giveUp', error },
  release: { kind: 'release' },
  export: { kind: 'export', toSession: 's' },
  cutOff: { kind: 'cutOff', error, why },
  granted: { kind: 'granted', grants, isFresh: true },
  grantedLate: { kind: 'granted', grants, isFresh: false },
  queued: { kind: 'queued', ahead: 0 },
  refused: { kind: 'refused', error },
  askFailed: { kind: 'askFailed', error: new EngineUnavailableError('down', 'definite') },
  askUnknown: { kind: 'askFailed', error: new EngineUnavailableError('down', 'indefinite') },
  left: { kind: 'left', successors: grants },
  notHeld: { kind: 'notHeld' },
  leaveFailed: { kind: 'leaveFailed', cause: error },
  releaseOverdue: { kind: 'releaseOverdue' },
  grantMessage: { kind: 'grantMessage', grants, isFresh: true },
  grantMessageLate: { kind: 'grantMessage', grants, isFresh: false },
  outOfSync: { kind: 'outOfSync' },
  renewed: { kind: 'renewed', isFresh: true },
  renewedLate: { kind: 'renewed', isFresh: false },
  renewalOverdue: { kind: 'renewalOverdue', sinceMs: 600, ttlMs: 1000, cause: undefined, why },
  grantMissing: { kind: 'grantMissing', why },
  broken: { kind: 'broken', error, why },
  sessionEnded: { kind: 'sessionEnded', error: new SessionEndedError('over'), why },
  sessionClosed: { kind: 'sessionClosed', error: new ClosedError('The client') },
};

const FAILS = {
  giveUp: 'failed',
  refused: 'failed',
  broken: 'failed',
  sessionEnded: 'failed',
  sessionClosed: 'failed',
};
const ASKS = {
  ...FAILS,
  askFailed: 'failed',
  askUnknown: 'failed',
  granted: 'held',
  grantMessage: 'held',
  grantedLate: 'granted',
  grantMessageLate: 'granted',
};
const HOLDS = {
  release: 'releasing',
  export: 'exporting',
  cutOff: 'lost',
  grantMissing: 'lost',
  broken: 'lost',
  sessionEnded: 'lost',
  sessionClosed: 'closed',
};

/** The next phase for each phase and event. All other events keep the phase. */
const NEXT = {
  new: { start: 'asking', giveUp: 'failed' },
  asking: { ...ASKS, queued: 'queued' },
  queued: ASKS,
  granted: { ...FAILS, renewed: 'held', grantMissing: 'asking' },
  'granted after a wait': { ...FAILS, renewed: 'held', grantMissing: 'queued' },
  held: { ...HOLDS, renewalOverdue: 'atRisk' },
  atRisk: HOLDS,
  releasing: { left: 'released', sessionClosed: 'released', notHeld: 'lost', sessionEnded: 'lost' },
  exporting: { left: 'exported', notHeld: 'lost', leaveFailed: 'lost', sessionEnded: 'lost' },
  failed: {},
  released: {},
  closed: {},
  exported: {},
  lost: {},
};

const rowOf = ({ phase, wasQueued }) => (phase === 'granted' && wasQueued ? 'granted after a wait' : phase);

/** Every pair of an event and a state that some series of events leads to. States are frozen, so a change throws. */
function allCells() {
  const cells = [];
  const states = new Map([['new', NEW]]);
  for (const state of states.values()) {
    for (const [name, event] of Object.entries(EVENTS)) {
      const [next, ...effects] = transition(Object.freeze(state), Object.freeze(event));
      cells.push({ state, name, next, effects: effects.map(({ kind }) => kind) });
      const key = [next.phase, next.call, next.wasQueued].join();
      if (next !== NEW && !states.has(key)) states.set(key, next);
    }
  }
  return cells;
}

/** Expects the predicate `holds` to be true for every cell that `selects` matches. */
function expectAll(selects, holds) {
  const selected = allCells().filter(selects);
  expect(selected.length).toBeGreaterThan(0);
  expect(selected.filter((cell) => !holds(cell))).toEqual([]);
}

const isIn = ({ phase }, ...phases) => phases.includes(phase);
const waits = (state) => isIn(state, 'asking', 'queued', 'granted');
const hasEnded = (state) => isIn(state, 'failed', 'released', 'closed', 'exported', 'lost');
const count = (effects, ...kinds) => effects.filter((kind) => kinds.includes(kind)).length;

describe('the request state machine, for each state and event,', () => {
  it('leads to the phase that the table names', () => {
    expect(new Set(allCells().map(({ state }) => rowOf(state)))).toEqual(new Set(Object.keys(NEXT)));
    expectAll(Boolean, ({ state, name, next }) => next.phase === (NEXT[rowOf(state)][name] ?? state.phase));
  });

  it('settles an acquire exactly when its wait ends, and stops its timer', () => {
    expectAll(
      ({ state }) => waits(state),
      ({ next, effects }) =>
        count(effects, 'resolve', 'reject', 'rejectAfterCancel') === (waits(next) ? 0 : 1) &&
        effects.includes('stopWaiting') !== waits(next),
    );
  });

  it('settles a release or an export when it ends', () => {
    expectAll(
      ({ state, next }) => isIn(state, 'releasing', 'exporting') && hasEnded(next),
      ({ next, effects }) =>
        count(effects, ...(next.phase === 'lost' ? ['reject'] : ['resolve', 'settleAfterClose'])) === 1,
    );
  });

  it('C8: stops the timer and the retries of a release when it ends', () => {
    expectAll(
      ({ state, name, next }) => isIn(state, 'releasing') && (hasEnded(next) || name === 'leaveFailed'),
      ({ effects }) => effects.includes('stopWaiting'),
    );
  });

  it('L1: takes a request off its session’s list when it ends', () => {
    expectAll(
      ({ state, next }) => state !== NEW && !hasEnded(state) && hasEnded(next),
      ({ effects }) => count(effects, 'unlist', 'cancel', 'surrender') === 1,
    );
  });

  it('S6: cancels a failed acquire, unless it definitely stored nothing or its session has ended', () => {
    const leavesNothing = (state, name) =>
      ['refused', 'sessionEnded', 'sessionClosed'].includes(name) ||
      (name === 'askFailed' && state.phase === 'asking');
    expectAll(
      ({ state, next }) => waits(state) && next.phase === 'failed',
      ({ state, name, effects }) => effects.includes('cancel') !== leavesNothing(state, name),
    );
  });

  it('S5: never has two acquire calls in flight, and retries after a stale "queued" response', () => {
    expectAll(
      ({ effects }) => effects.includes('ask'),
      ({ state, name, next }) =>
        next.call === 'open' && (state === NEW || state.call === 'none' || name === 'queued'),
    );
    expectAll(
      ({ state, name }) => state.call === 'stale' && state.phase !== 'granted' && name === 'queued',
      ({ effects }) => effects.includes('ask'),
    );
  });

  it('C3, C4: aborts the signal exactly when a lease becomes at risk, lost or closed', () => {
    expectAll(
      Boolean,
      ({ state, next, effects }) =>
        effects.includes('abortSignal') ===
        (next.phase !== state.phase && isIn(next, 'atRisk', 'lost', 'closed')),
    );
  });

  it('C5: ignores events after the request has ended, except to cancel a late grant or queue entry', () => {
    expectAll(
      ({ state }) => hasEnded(state),
      ({ state, name, next, effects }) =>
        next === state &&
        effects.join() === (['granted', 'grantedLate', 'queued'].includes(name) ? 'cancelStray' : ''),
    );
  });

  it('runs the user’s listeners after all other effects', () => {
    expectAll(Boolean, ({ effects }) =>
      /^o*u*$/.test(effects.map((kind) => (/^(emit|abortSignal)/.test(kind) ? 'u' : 'o')).join('')),
    );
  });
});
