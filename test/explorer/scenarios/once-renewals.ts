/** A's operation is long enough to renew its run. Any of those renewals can arrive after the run has ended. */
import { isPawlError } from '../../../src/errors/index.ts';
import { memoryOnceStore } from '../../../src/once/index.ts';
import type { Actor } from '../actor.ts';
import { once, remoteOnceStore } from './once.ts';
import type { Scenario, Scenarios } from './scenario.ts';

/** A run may only count as crashed if its process has been silent for about 90 seconds. */
const SILENCE_MS = 80_000;
/** When B makes its last call. In a short story, the 90 seconds of a renewal that arrived right after A's call have passed by then. */
const LAST_CALL_MS = 105_000;

interface Story {
  /** How long A's operation takes. */
  readonly workMs: number;
  readonly throws?: boolean;
  /** When B acts first. It calls `once` again much later. */
  readonly retryMs: number;
  /** If this is set, B settles A's run instead of calling `once`. */
  readonly settlesAs?: { happened: boolean; value?: string };
  readonly onCrash: 'repeat' | 'refuse';
}

function longPayment({ workMs, throws, retryMs, settlesAs, onCrash }: Story): Scenario['create'] {
  return (world) => {
    const { checks, scheduler } = world;
    const database = world.service('the database');
    const records = memoryOnceStore(database.clock);
    const running = new Set<Actor>();
    const results = new Set<unknown>();
    /** A's messages to the database. */
    const messages = { open: 0, hasFailed: false, run: '' };
    let [hasThrown, isRecorded] = [false, false];

    const wasSilent = (actor: Actor) =>
      scheduler.history.durationsFor(actor.process).reduce((sum, ms) => sum + ms, 0) >= SILENCE_MS;
    const pay = async (actor: Actor, store, ms: number, fails = false) => {
      const operation = async () => {
        // A call that was paused after its start had been recorded may be the one that counts as crashed.
        if ((isRecorded || running.size > 0) && ![actor, ...running].some(wasSilent))
          checks.fail(`once: ${actor.name} repeats an operation that is alive or has a result`);
        running.add(actor);
        await actor.sleep(ms);
        running.delete(actor);
        hasThrown ||= fails;
        if (fails) throw new Error('The provider has timed out.');
        return `the receipt of ${actor.name}`;
      };
      try {
        results.add(await once(actor, store, operation, { onCrash }));
        isRecorded = true;
        actor.note('has a receipt');
      } catch (error) {
        actor.note(`gets ${isPawlError(error) ? error.code : 'the error of its operation'}`);
      }
      if (results.size > 1) checks.fail('once: two calls return different results');
    };
    const settle = async (b: Actor) => {
      const [found] = await b.read(database, 'list', () => records.list());
      await b.write(database, 'settle', async () => {
        await records.settle('order', { run: found?.run, ...settlesAs });
        isRecorded ||= settlesAs.happened;
      });
      b.note('has settled the run');
    };

    world.actor('A', {}, async (a) => {
      const counted = Object.entries(remoteOnceStore(a, database, records)).map(([name, send]) => [
        name,
        (...args) => {
          messages.open += 1;
          if (name === 'begin') messages.run = args[1];
          const failed = (error) => {
            messages.hasFailed = true;
            throw error;
          };
          return send(...args)
            .catch(failed)
            .finally(() => (messages.open -= 1));
        },
      ]);
      await pay(a, Object.fromEntries(counted), workMs, throws);
      // The check below only concerns an error. After a long operation, its wait would look like a call that never ends.
      if (!throws) return;
      await a.sleep(20_000);
      const [left] = await records.list();
      const isQuiet = messages.open === 0 && !messages.hasFailed;
      if (hasThrown && isQuiet && left?.run === messages.run && left.state === 'running')
        checks.fail('once: a late renewal blocks the key of a run that has thrown');
    });
    world.actor('B', {}, async (b) => {
      const store = remoteOnceStore(b, database, records);
      await b.sleep(retryMs);
      await (settlesAs === undefined ? pay(b, store, 200) : settle(b).catch(() => {}));
      await b.sleep(LAST_CALL_MS - retryMs);
      await pay(b, store, 200);
    });
  };
}

const FAILS = { workMs: 6000, throws: true, retryMs: 7000 };

export const ONCE_RENEWALS: Scenarios = {
  'once that outlasts its 90 seconds': {
    setups: ['no server'],
    reaches: 'B gets PAWL_ONCE_RUNNING',
    create: longPayment({ workMs: 98_000, retryMs: 96_000, onCrash: 'repeat' }),
  },

  'late renewal and a result': {
    setups: ['no server'],
    reaches: 'B has a receipt',
    create: longPayment({ workMs: 6000, retryMs: 7000, onCrash: 'repeat' }),
  },

  'late renewal and an error': {
    setups: ['no server'],
    reaches: 'B gets PAWL_ONCE_UNFINISHED',
    create: longPayment({ ...FAILS, onCrash: 'refuse' }),
  },

  'late renewal and a takeover': {
    setups: ['no server'],
    reaches: 'B has a receipt',
    create: longPayment({ ...FAILS, onCrash: 'repeat' }),
  },

  'late renewal and a run that is settled': {
    setups: ['no server'],
    reaches: 'B has settled the run',
    create: longPayment({
      ...FAILS,
      settlesAs: { happened: true, value: 'the receipt of A' },
      onCrash: 'refuse',
    }),
  },

  'late renewal and a run that is forgotten': {
    setups: ['no server'],
    reaches: 'B has settled the run',
    create: longPayment({ ...FAILS, settlesAs: { happened: false }, onCrash: 'refuse' }),
  },
};
