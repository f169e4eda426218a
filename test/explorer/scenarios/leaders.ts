/** Elections and shards, whose owners keep their locks until they are asked to finish. */
import { TTL_MS } from '../checks.ts';
import { EVERYWHERE } from '../setups.ts';
import type { User } from '../user.ts';
import type { Scenarios } from './scenario.ts';

const [FINISH_MS, LIST_EVERY_MS] = [1000, 5000];
/** How long after the last fault every shard must have an owner (R1). */
const OWNED_WITHIN_MS = TTL_MS + FINISH_MS + LIST_EVERY_MS + 10_000;

export const LEADERS: Scenarios = {
  /** Two candidates each lead for one second. */
  election: {
    setups: EVERYWHERE,
    reaches: 'B has queued for x',
    create(world) {
      const campaign = (user: User) =>
        user.call((owner) => user.pawl.elect('x', { owner }, (lease) => user.work(lease, 1000)));
      world.user('A', {}, campaign);
      world.user('B', { startMs: 100 }, campaign);
    },
  },

  /** A owns both shards, and gives one up when B joins. They stop once each has a shard and all faults are over. */
  shards: {
    setups: ['no server'],
    reaches: 'Supervisor sees even shares',
    create(world) {
      const { scheduler, checks } = world;
      const stop = new AbortController();
      const running = new Set<{ user: User; shard: string; lease }>();
      const join = (user: User) => {
        const settings = { shards: ['1', '2'], signal: stop.signal, finishMs: FINISH_MS, onError() {} };
        return user.pawl.spread('g', { ...settings, listEveryMs: LIST_EVERY_MS }, async (lease, shard) => {
          const run = { user, shard, lease };
          running.add(run);
          const signal = AbortSignal.any([lease.signal, lease.finishRequested]);
          await user.use(lease, () => user.sleep(10 * OWNED_WITHIN_MS, signal));
          running.delete(run);
        });
      };
      world.user('A', {}, join);
      world.user('B', { startMs: 100 }, join);
      world.actor('Supervisor', {}, async (supervisor) => {
        for (;;) {
          await supervisor.sleep(250);
          // The instances poll five times a second, so faults in every later round would multiply the schedules.
          scheduler.isInjecting &&= scheduler.nowMs < 500;
          if (scheduler.isInjecting || scheduler.hasActiveFaults) continue;
          const count = (field: string) => new Set([...running].map((run) => run[field])).size;
          if (count('shard') === 2 && count('user') === 2) break;
          if (scheduler.nowMs > scheduler.lastFaultMs + OWNED_WITHIN_MS)
            checks.fail(count('shard') < 2 ? 'R1: a shard has no owner' : 'R2: the shares stay uneven');
        }
        supervisor.note('sees even shares');
        stop.abort();
      });
    },
  },
};
