/** Two instances call `oncePer` for the same tick. It must not run twice (J1), or be lost without anybody being told (J2). */
import { decodeLock } from '../../../src/core/records.ts';
import { isPawlError } from '../../../src/errors/index.ts';
import type { Process } from '../scheduler.ts';
import { EVERYWHERE } from '../setups.ts';
import type { User } from '../user.ts';
import type { World } from '../world.ts';
import type { Scenario, Scenarios } from './scenario.ts';

export const TICK_MS = 1_767_225_600_000;
export const PREVIOUS_TICK_MS = TICK_MS - 60_000;

const JOB_FAILURE = new Error('The job has failed.');

/** Records the runs of the tick, and what each instance is told about it. */
class Tick {
  readonly #world: World;
  readonly #options;
  readonly #runs: { readonly user: User; isComplete: boolean }[] = [];
  readonly #outcomes = new Map<Process, string>();

  /** @param options those of `oncePer`, and `failsFirst` to make the first run throw */
  constructor(world: World, options) {
    this.#world = world;
    this.#options = options;
    world.atEnd(() => this.#checkOutcomes());
  }

  readonly call = async (user: User): Promise<void> => {
    const { checks } = this.#world;
    const { failsFirst, ...settings } = this.#options;
    const run = { user, isComplete: false };
    const job = async (lease) => {
      const earlier = this.#runs.find(({ isComplete }) => isComplete || !settings.takeOver);
      if (earlier !== undefined) checks.fail(`J1: ${user.name} runs the tick after ${earlier.user.name}`);
      this.#runs.push(run);
      await user.work(lease, 500);
      if (failsFirst && this.#runs.length === 1) throw JOB_FAILURE;
    };
    // With `takeOver`, a run only rules out another once the store has confirmed its release.
    let isReleased = false;
    user.pawl.on('released', () => (isReleased = true));
    const outcome = await checks
      .call(user.process, (owner) => user.pawl.oncePer('x', TICK_MS, job, { ...settings, owner }))
      .then((result) => (result.ran ? 'ran' : result.because), outcomeOf);
    run.isComplete = outcome === 'ran' && isReleased;
    user.note(`is told "${outcome}"`);
    this.#outcomes.set(user.process, outcome);
  };

  #checkOutcomes(): void {
    const { checks, scheduler } = this.#world;
    const outcomes = [...this.#outcomes.values()];
    if (this.#runs.length > 0 && outcomes.includes('lost'))
      checks.fail('J2: the tick has run, but an instance is told that it is lost');
    if (outcomes.includes('unreadable')) {
      if (scheduler.hasLostMessages) checks.allow("an instance throws if it can't read the job's record");
      else
        checks.fail("J2: an instance says that it can't read the job's record, although no call has failed");
    }
    if (this.#runs.length > 0 || !outcomes.includes('done')) return;
    // The tick counts as done, but hasn't run. The others can't know that, so it is the instance that used it up that must be told.
    const { call, wasDuringFault } = checks.lastGrant;
    const outcome = this.#outcomes.get(call?.process);
    const hasReopened = !checks.store
      .list('lock/x', 1)
      .some(({ key, value, version }) => decodeLock(key, value, version).doneTickMs >= TICK_MS);
    const fail = () =>
      checks.fail(`J2: ${call?.process.name} uses up the tick without running it, and is told "${outcome}"`);
    if (outcome === 'done') fail();
    else if (['lost', 'unreadable', 'unknown'].includes(outcome))
      checks.allow('a tick can be lost if its caller is told so');
    else if (hasReopened) checks.allow('an instance can skip a tick before it reopens');
    else if (call?.hasExpired) checks.allow('a fault that outlasts the TTL can lose a tick');
    else if (call?.hasArrivedLate && wasDuringFault)
      checks.allow('a late acquire can use up a tick while its session closes');
    else fail();
  }
}

function outcomeOf(error: unknown): string {
  if (error === JOB_FAILURE) return 'failed';
  if (!isPawlError(error)) throw error;
  if (error.message.includes('could not read')) return 'unreadable';
  if (error.message.includes('counts as done')) return 'lost';
  return error.outcome === 'indefinite' ? 'unknown' : error.code;
}

/** A and B call at nearly the same time. */
function together(options): Scenario['create'] {
  return (world) => {
    const tick = new Tick(world, options);
    world.user('A', {}, tick.call);
    world.user('B', { startMs: 100 }, tick.call);
  };
}

/** A calls while H is still running the previous tick. B calls long after all faults, and so finds out what became of the tick. */
function behindPreviousRun({ previousRunMs, otherWorkMs = 0, ...options }): Scenario['create'] {
  return (world) => {
    const tick = new Tick(world, options);
    world.user('A', { startMs: 100 }, (a) =>
      Promise.all([tick.call(a), otherWorkMs > 0 && a.withLock('y', { workMs: otherWorkMs })]),
    );
    world.user('B', { startMs: 40_000, isReliable: true }, tick.call);
    world.user('H', { isReliable: true }, (h) =>
      h.pawl.oncePer('x', PREVIOUS_TICK_MS, (lease) => h.work(lease, previousRunMs)),
    );
  };
}

export const JOBS: Scenarios = {
  job: { setups: EVERYWHERE, reaches: 'B is told "done"', create: together({}) },

  'waiting job': { setups: EVERYWHERE, reaches: 'B is told "done"', create: together({ waitMs: 3000 }) },

  'job takeover': { setups: EVERYWHERE, reaches: 'B has queued for x', create: together({ takeOver: true }) },

  'failed job': {
    setups: EVERYWHERE,
    reaches: 'B is told "ran"',
    create: together({ takeOver: true, failsFirst: true }),
  },

  'job behind a run': {
    setups: EVERYWHERE,
    reaches: 'A has queued for x',
    create: behindPreviousRun({ waitMs: 3000, previousRunMs: 500 }),
  },

  'job that gives up': {
    setups: EVERYWHERE,
    reaches: 'A is told "busy"',
    create: behindPreviousRun({ waitMs: 1000, previousRunMs: 2500 }),
  },

  /** A also holds another lock. So it doesn't close its session after the call, but finds what is left of it at a renewal. */
  'job that gives up in a busy client': {
    setups: ['two servers'],
    reaches: 'A is told "busy"',
    create: behindPreviousRun({ waitMs: 1000, previousRunMs: 2500, otherWorkMs: 9000 }),
  },
};
