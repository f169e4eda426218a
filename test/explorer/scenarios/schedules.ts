/** Two instances share a schedule of `every`. They stop once a tick has run that began after all faults. */
import { TTL_MS } from '../checks.ts';
import { EVERYWHERE } from '../setups.ts';
import type { User } from '../user.ts';
import type { Scenario, Scenarios } from './scenario.ts';

const PERIOD_MS = 5000;
/** How long after the last fault the job must have run again (J4). */
const RUNS_WITHIN_MS = 2 * TTL_MS + 2 * PERIOD_MS;

function schedule(onCrash: 'repeat' | 'skip', { failsFirst = false } = {}): Scenario['create'] {
  return (world) => {
    const { scheduler, checks } = world;
    const runs: { tickMs: number; atMs: number; hasReturned: boolean }[] = [];
    const logged: string[] = [];
    const stop = Promise.withResolvers<void>();
    let firstMs: number;
    const serve = async (user: User) => {
      firstMs ??= (Math.floor(user.process.clock.wallMs() / PERIOD_MS) + 1) * PERIOD_MS;
      const job = async (lease, tick: Date) => {
        const run = { tickMs: tick.getTime(), atMs: scheduler.nowMs, hasReturned: false };
        if (onCrash === 'skip' && runs.some(({ tickMs }) => tickMs === run.tickMs))
          checks.fail(`J3: ${user.name} runs a tick again`);
        runs.push(run);
        await user.work(lease, 500);
        if (failsFirst && run === runs[0]) throw new Error('The job has failed.');
        run.hasReturned = true;
      };
      await user.call(
        async (owner) => {
          user.pawl.every('x', PERIOD_MS, job, { onCrash, owner });
          await stop.promise;
          await user.pawl.close();
        },
        { isSeries: true },
      );
    };
    const log = ({ event, message }) => event.startsWith('job') && logged.push(message);
    world.user('A', { log }, serve);
    world.user('B', { startMs: 100, log }, serve);
    world.actor('Supervisor', {}, async (supervisor) => {
      const hasRecovered = () =>
        runs.some(
          ({ atMs, hasReturned }) => hasReturned && atMs > Math.max(scheduler.lastFaultMs, 1.5 * PERIOD_MS),
        );
      for (;;) {
        await supervisor.sleep(250);
        // Faults in the later ticks would only repeat those of the first.
        scheduler.isInjecting &&= scheduler.nowMs < 1.5 * PERIOD_MS;
        if (scheduler.isInjecting || scheduler.hasActiveFaults) continue;
        if (hasRecovered()) break;
        if (scheduler.nowMs > scheduler.lastFaultMs + RUNS_WITHIN_MS)
          checks.fail("J4: the job doesn't run again");
      }
      supervisor.note('sees a later tick');
      stop.resolve();
    });
    world.atEnd(() => {
      const done = runs.flatMap(({ tickMs, hasReturned }) => (hasReturned ? [tickMs] : []));
      for (let tickMs = firstMs; tickMs < Math.max(...done); tickMs += PERIOD_MS) {
        const isReported = logged.some((message) => {
          const times = message.match(/\d{4}-\S+?Z/g)?.map(Date.parse) ?? [];
          return Math.min(...times) <= tickMs && tickMs <= Math.max(...times);
        });
        if (!done.includes(tickMs) && !isReported) checks.fail('J5: a tick is lost without a log entry');
      }
    });
  };
}

const reaches = 'Supervisor sees a later tick';

export const SCHEDULES: Scenarios = {
  'schedule that skips': { setups: EVERYWHERE, reaches, create: schedule('skip') },
  'schedule that repeats': { setups: EVERYWHERE, reaches, create: schedule('repeat', { failsFirst: true }) },
};
