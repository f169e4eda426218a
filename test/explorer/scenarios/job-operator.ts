import { watchJobCommits } from '../../simulation/job-commits.ts';
import { OperatedJob } from '../../simulation/operated-job.ts';
import type { World } from '../world.ts';

/** When the operator sends a command, in ms from the start of the run, and which. */
export type Command = readonly [
  atMs: number,
  kind: 'pause' | 'resume' | 'request' | 'range' | 'skip' | 'reset',
];

/**
 * Adds the user O, who sends these commands for the job x, and the checks for J9 and J10. Its events have names such as
 * "pause asked", "pause done", "request refused" and "extra run".
 */
export function addOperator(world: World, commands: readonly Command[], periodMs: number): OperatedJob {
  const { scheduler, checks } = world;
  const fail = (violation: string) => checks.fail(violation);
  const timeline = { note: (kind: string) => scheduler.note(kind) };
  const setting = { timeline, fail, hasTrueClocks: true, mayLoseWrites: false };
  const job = new OperatedJob(setting, world.service('the true time').clock, 'x');
  watchJobCommits(checks.store, fail, (commit) => job.onCommit(commit));
  world.user('O', {}, async (user) => {
    const requests = [];
    for (const [atMs, kind] of commands) {
      await user.sleep(Math.max(0, atMs - scheduler.nowMs));
      // A request only returns when its run has started, or after a minute.
      const lastMs = Math.floor(user.process.clock.wallMs() / periodMs) * periodMs;
      if (kind === 'request') requests.push(job.request(user, undefined));
      else if (kind === 'range') requests.push(job.request(user, lastMs - periodMs, { through: lastMs }));
      else await job[kind](user);
    }
    if (commands.some(([, kind]) => kind === 'pause')) {
      // The resume may have failed, or been overtaken by a pause whose caller had given up.
      do await user.sleep(250);
      while (scheduler.isInjecting || scheduler.hasActiveFaults);
      await user.sleep(250);
      await job.resume(user);
    }
    await Promise.all(requests);
  });
  return job;
}
