/** Two instances charge the same order through `once`. Its store and the payment provider are across the network. */
import { isPawlError } from '../../../src/errors/index.ts';
import { finishWithRetries } from '../../../src/once/finish-retries.ts';
import { memoryOnceStore, type OnceStore } from '../../../src/once/index.ts';
import { runOnce } from '../../../src/once/once.ts';
import { UnusedRuns } from '../../../src/once/unused-runs.ts';
import type { Actor } from '../actor.ts';
import type { Process } from '../scheduler.ts';
import type { Scenario, Scenarios } from './scenario.ts';

const RUN_MS = 8000;
const DECLINED = new Error('The card was declined.');

/** The store as `actor` sees it, where each call is a message to the database. */
export function remoteOnceStore(actor: Actor, database: Process, store: OnceStore): OnceStore {
  const remote =
    (method: string) =>
    (...args: unknown[]) =>
      actor.write(database, method, () => store[method](...args));
  return {
    begin: remote('begin'),
    finish: remote('finish'),
    forget: remote('forget'),
    giveUp: remote('giveUp'),
    renew: remote('renew'),
  };
}

/** Does what `once` does, but on the actor's clock instead of the system's. */
export function once(actor: Actor, store: OnceStore, operation, options) {
  const { clock } = actor.process;
  const finish = (text: string) => finishWithRetries(clock, store, 'order', text, undefined);
  return runOnce(new UnusedRuns(clock), store, 'order', operation, options, finish);
}

/** A calls first. B calls while that is running, again after it, and once more after `runMs`. */
function payment(onCrash: 'repeat' | 'refuse', { declinesFirst = false } = {}): Scenario['create'] {
  return (world) => {
    const { checks, scheduler } = world;
    const [database, provider] = [world.service('the database'), world.service('the provider')];
    const records = memoryOnceStore(database.clock);
    /** The calls whose operation has started, unless it was declined. */
    const started: { readonly actor: Actor; readonly calledAtMs: number; hasThrown: boolean }[] = [];
    const results = new Set<unknown>();
    let willDecline = declinesFirst;

    const checkRepeat = (actor: Actor, calledAtMs: number, repeat: boolean) => {
      const isOverdue = (sinceMs: number) => scheduler.nowMs - sinceMs >= RUN_MS;
      // A call that was paused after its start had been recorded is itself the one that counts as crashed.
      const othersCrashed = repeat && started.every((run) => run.hasThrown || isOverdue(run.calledAtMs));
      const mayRepeat = onCrash === 'repeat' && (othersCrashed || isOverdue(calledAtMs));
      const crashed = isOverdue(calledAtMs) ? actor : started[0].actor;
      if (mayRepeat && checks.excuses('a crashed operation is repeated', crashed))
        actor.note('repeats the operation');
      else checks.fail(`once: ${actor.name} repeats the operation although it must not`);
    };
    const pay = async (actor: Actor) => {
      const run = { actor, calledAtMs: scheduler.nowMs, hasThrown: false };
      const operation = async ({ repeat }) => {
        if (started.length > 0) checkRepeat(actor, run.calledAtMs, repeat);
        if (willDecline) {
          willDecline = false;
          throw DECLINED;
        }
        started.push(run);
        await actor.sleep(200);
        return actor
          .write(provider, 'charge', () => `the receipt of ${actor.name}`)
          .catch((error) => {
            run.hasThrown = true;
            throw error;
          });
      };
      const options = { onCrash, runMs: RUN_MS, didNothing: (error) => error === DECLINED };
      try {
        results.add(await once(actor, remoteOnceStore(actor, database, records), operation, options));
        actor.note('has a receipt');
      } catch (error) {
        actor.note(`gets ${isPawlError(error) ? error.code : 'the error of its operation'}`);
      }
      if (results.size > 1) checks.fail('once: two calls return different results');
    };

    world.actor('A', {}, pay);
    world.actor('B', {}, async (b) => {
      for (const delayMs of [100, 1000, RUN_MS]) await b.sleep(delayMs).then(() => pay(b));
    });
  };
}

export const ONCE: Scenarios = {
  'once that repeats': {
    setups: ['no server'],
    reaches: 'B repeats the operation',
    given: () => "lose the provider's first charge response to A",
    create: payment('repeat'),
  },

  'once that refuses': {
    setups: ['no server'],
    reaches: 'B gets PAWL_ONCE_UNFINISHED',
    given: () => "lose the provider's first charge response to A",
    create: payment('refuse'),
  },

  /** The first operation throws an error that proves that nothing has happened, so the next call may run it. */
  'once after a declined card': {
    setups: ['no server'],
    reaches: 'B has a receipt',
    create: payment('refuse', { declinesFirst: true }),
  },
};
