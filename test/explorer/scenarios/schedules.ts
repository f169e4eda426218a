/** Two instances share a schedule of `every`. They stop once a tick has run that began after all faults. */
import { watchJobCommits } from '../../simulation/job-commits.ts';
import { TTL_MS } from '../checks.ts';
import { EVERYWHERE, type SetupName } from '../setups.ts';
import type { User } from '../user.ts';
import { addOperator, type Command } from './job-operator.ts';
import type { Scenario, Scenarios } from './scenario.ts';

const PERIOD_MS = 5000;
/** How long after the last fault the job must have run again (J4). */
const RUNS_WITHIN_MS = 2 * TTL_MS + 2 * PERIOD_MS;

/** How long after the next tick is due a run may still start (J4). */
const GRACE_MS = 5000;

interface Story {
  readonly onCrash: 'repeat' | 'skip';
  readonly catchUpMs?: number;
  /** If set, the first run fails after this long. */
  readonly failsAfterMs?: number;
  /** If set, A stops at the first of these times, and B starts at the second. */
  readonly handOverMs?: [number, number];
  /** Whether another client holds the job's lock when the first tick is due, so that the instances queue. */
  readonly isBusy?: boolean;
  /** How much later B's ticks are than A's. */
  readonly shiftMs?: number;
  readonly pollMs?: number;
  /** Whether B has the job as y, renamed from x. */
  readonly isRenamed?: boolean;
  /** What an operator does to the job meanwhile. */
  readonly commands?: readonly Command[];
  /** Faults in the later ticks would only repeat those of the earlier ones. */
  readonly faultsUntilMs?: number;
}

function schedule(story: Story): Scenario['create'] {
  const {
    onCrash,
    catchUpMs,
    pollMs,
    failsAfterMs,
    handOverMs,
    shiftMs = 0,
    faultsUntilMs = 1.5 * PERIOD_MS,
  } = story;
  return (world) => {
    const { scheduler, checks } = world;
    const runs: { tickMs: number; atMs: number; startMs: number; hasReturned: boolean }[] = [];
    const logged: string[] = [];
    const stop = Promise.withResolvers<void>();
    /** The first tick that the schedule of B owes. */
    let firstMs: number;
    let operated: ReturnType<typeof addOperator> | undefined;
    const serve = async (user: User) => {
      const { clock } = user.process;
      const [isLeaving, ownShiftMs] = user.name === 'A' ? [handOverMs !== undefined, 0] : [false, shiftMs];
      const tickAfter = (ms: number) =>
        (Math.floor((ms - ownShiftMs) / PERIOD_MS) + 1) * PERIOD_MS + ownShiftMs;
      const ownFirstMs = tickAfter(clock.wallMs());
      // An instance that leaves only passes its ticks on if it has reached the store.
      if (!isLeaving) firstMs ??= ownFirstMs;
      else if (shiftMs === 0 && !story.isRenamed)
        watchJobCommits(
          checks.store,
          (violation) => checks.fail(violation),
          () => (firstMs ??= ownFirstMs),
        );
      const job = async (lease, tick: Date) => {
        if (operated?.checkStart(lease)) return user.work(lease, 500);
        if (catchUpMs === undefined && operated?.wasSurelyPausedAt(tick.getTime()))
          checks.fail(`J9: ${user.name} runs a tick from a pause afterwards`);
        const run = {
          tickMs: tick.getTime(),
          atMs: scheduler.nowMs,
          startMs: clock.wallMs(),
          hasReturned: false,
        };
        // If the store didn't have the old name yet, there was nothing to rename, and the log has said so.
        const mayRepeat =
          operated?.wasRemoved(run.tickMs) || logged.some((text) => text.includes('starts as a new job'));
        if (onCrash === 'skip' && !mayRepeat && runs.some(({ tickMs }) => tickMs === run.tickMs))
          checks.fail(`J3: ${user.name} runs a tick again`);
        if (catchUpMs === undefined && clock.wallMs() >= run.tickMs + PERIOD_MS + GRACE_MS)
          checks.fail(`J4: ${user.name} starts a run for an outdated tick`);
        if (ownShiftMs > 0 && run.tickMs < ownFirstMs)
          checks.fail(`J4: ${user.name} runs a tick from before its schedule was deployed`);
        if (catchUpMs !== undefined && lease.request.isHeld && runs.some(({ tickMs }) => tickMs > run.tickMs))
          checks.fail(`J7: ${user.name} runs a tick out of order`);
        runs.push(run);
        const fails = failsAfterMs !== undefined && run === runs[0];
        await user.work(lease, fails ? failsAfterMs : 500);
        if (fails) throw new Error('The job has failed.');
        run.hasReturned = true;
      };
      await user.call(
        async (owner) => {
          const when = (after: Date) => new Date(tickAfter(after.getTime()));
          const isRenamed = story.isRenamed && user.name === 'B';
          user.pawl.every(isRenamed ? 'y' : 'x', when, job, {
            ...(isRenamed && { renamedFrom: 'x' }),
            onCrash,
            owner,
            ...(catchUpMs && { catchUpMs }),
            ...(pollMs && { pollMs }),
          });
          await (isLeaving ? user.sleep(handOverMs[0]) : stop.promise);
          await user.pawl.close();
        },
        { isSeries: true },
      );
    };
    const log = ({ event, message }) => event.startsWith('job') && logged.push(message);
    world.user('A', { log }, serve);
    world.user('B', { startMs: handOverMs?.[1] ?? 100, log }, serve);
    if (story.isBusy)
      world.user('C', { startMs: PERIOD_MS - 200, isReliable: true }, (user) =>
        user.withLock('x', { workMs: 300 }),
      );
    if (story.commands !== undefined) operated = addOperator(world, story.commands, PERIOD_MS);
    world.actor('Supervisor', {}, async (supervisor) => {
      const hasRecovered = () =>
        runs.some(
          ({ atMs, hasReturned }) => hasReturned && atMs > Math.max(scheduler.lastFaultMs, faultsUntilMs),
        );
      for (;;) {
        await supervisor.sleep(250);
        scheduler.isInjecting &&= scheduler.nowMs < faultsUntilMs;
        if (scheduler.isInjecting || scheduler.hasActiveFaults) continue;
        if (hasRecovered()) break;
        if (scheduler.nowMs > Math.max(scheduler.lastFaultMs, faultsUntilMs) + RUNS_WITHIN_MS)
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
        // If a pause has kept the old instance alive, the job can still be running on the old schedule's ticks.
        const oldTickMs = tickMs - shiftMs;
        const isBetweenOldRuns = done.includes(oldTickMs) && done.includes(oldTickMs + PERIOD_MS);
        if (done.includes(tickMs) || isBetweenOldRuns) continue;
        const nextStartMs = runs.find((run) => run.tickMs > tickMs).startMs;
        if (operated?.wasSkipped(tickMs) || operated?.wasRemoved(tickMs, nextStartMs)) continue;
        if (catchUpMs !== undefined) checks.fail('J7: a tick is lost');
        if (operated?.mayHaveBeenPaused(tickMs, nextStartMs)) continue;
        if (!isReported) checks.fail('J5: a tick is lost without a log entry');
      }
    });
  };
}

/** A second server only repeats what the first two scenarios find with it. */
const FEW: SetupName[] = ['no server', 'one server'];

const scenario = (story: Story, setups = EVERYWHERE): Scenario => ({
  setups,
  reaches: 'Supervisor sees a later tick',
  create: schedule(story),
});

const operation = (reaches: string, story: Story): Scenario => ({ ...scenario(story, FEW), reaches });

export const SCHEDULES: Scenarios = {
  'schedule that skips': scenario({ onCrash: 'skip' }),
  'schedule that repeats': scenario({ onCrash: 'repeat', failsAfterMs: 500 }),
  'schedule on a busy lock': scenario({ onCrash: 'repeat', isBusy: true }, FEW),
  'schedule with a slow run': scenario(
    { onCrash: 'repeat', failsAfterMs: 2.2 * PERIOD_MS, faultsUntilMs: 3.5 * PERIOD_MS },
    FEW,
  ),
  'schedule that restarts': scenario(
    {
      onCrash: 'repeat',
      catchUpMs: 600_000,
      handOverMs: [1000, 2.1 * PERIOD_MS],
      faultsUntilMs: 2.5 * PERIOD_MS,
    },
    FEW,
  ),
  'schedule that changes': scenario(
    { onCrash: 'skip', handOverMs: [7500, 7000], shiftMs: 1500, faultsUntilMs: 2.5 * PERIOD_MS },
    FEW,
  ),

  /** The pause comes during the first run, so it overtakes an acquire that is late. It then skips the second tick. */
  'pause that skips a tick': operation('resume done', {
    onCrash: 'skip',
    commands: [
      [PERIOD_MS + 200, 'pause'],
      [2 * PERIOD_MS + 1000, 'resume'],
    ],
    faultsUntilMs: 2.3 * PERIOD_MS,
  }),
  /** The instances are waiting in the queue for their tick when the pause comes. */
  'pause of a queued tick': operation('resume done', {
    onCrash: 'repeat',
    catchUpMs: 600_000,
    isBusy: true,
    commands: [
      [PERIOD_MS + 50, 'pause'],
      [PERIOD_MS + 1000, 'resume'],
    ],
  }),
  /** Both instances see the request. The pause comes during its run, so it deletes a request whose acquire is late. */
  'request for an extra run': operation('extra run', {
    onCrash: 'skip',
    pollMs: 1500,
    commands: [
      [PERIOD_MS + 700, 'request'],
      [PERIOD_MS + 2200, 'pause'],
      [PERIOD_MS + 2300, 'resume'],
    ],
  }),
  'request for a failed tick': operation('request done', {
    onCrash: 'repeat',
    failsAfterMs: 500,
    commands: [[PERIOD_MS + 600, 'request']],
  }),
  'request for a range': operation('request done', {
    onCrash: 'skip',
    pollMs: 1000,
    commands: [[2 * PERIOD_MS + 600, 'range']],
    faultsUntilMs: 2.8 * PERIOD_MS,
  }),
  /** The skip comes between two attempts, so it overtakes an acquire that is late. */
  'skip of a failed tick': operation('skip done', {
    onCrash: 'repeat',
    catchUpMs: 600_000,
    failsAfterMs: 500,
    commands: [[PERIOD_MS + 550, 'skip']],
  }),
  'reset after a tick': operation('reset done', { onCrash: 'skip', commands: [[PERIOD_MS + 700, 'reset']] }),
  /** B arrives during A's first run, and A stays for another tick. */
  'schedule that is renamed': scenario(
    {
      onCrash: 'skip',
      isRenamed: true,
      handOverMs: [2.2 * PERIOD_MS, PERIOD_MS + 200],
      faultsUntilMs: 2.3 * PERIOD_MS,
    },
    FEW,
  ),
};
