import type { Mutation } from './plant.ts';

/** The defects that the simulation of the operations must find. `mutations.ts` tries them. */
export const OF_THE_OPERATIONS: readonly Mutation[] = [
  {
    defect: 'the store grants the ticks of a paused job',
    file: 'core/jobs/pauses.ts',
    from: 'if (isPaused(job?.pause, nowMs)) return',
    to: 'if (false) return',
  },
  {
    defect: 'the end of a run deletes a pause',
    file: 'core/jobs/lock.ts',
    from: ' && !isPaused(job.pause, nowMs)',
    to: '',
  },
  {
    defect: 'a tick that a pause has skipped runs afterwards',
    file: 'core/jobs/pauses.ts',
    from: 'pause === undefined || schedule === undefined',
    to: 'true',
  },
  {
    defect: 'a pause skips ticks despite catchUpMs',
    file: 'core/jobs/pauses.ts',
    from: 'schedule.catchUpMs === undefined',
    to: 'true',
  },
  {
    defect: 'a schedule counts as changed if a pause has skipped its first tick',
    file: 'recipes/jobs/every/agreement.ts',
    from: '!hasOtherRegistration(job, timetable)',
    to: 'timetable.next(afterMs) === job?.nextTickMs',
  },
  {
    defect: 'the grant of an extra run keeps its request',
    file: 'core/jobs/extra-runs.ts',
    from: 'lock.job = { ...job, request: undefined };',
    to: '',
  },
  {
    defect: 'an instance starts an extra run that the store has not confirmed',
    file: 'recipes/jobs/every/requested-runs.ts',
    from: 'if (!isTaken) throw notTaken;',
    to: '',
  },
  {
    defect: 'a request never expires',
    file: 'core/jobs/requests.ts',
    from: 'Math.abs(nowMs - request.atMs) < request.untilMs - request.atMs',
    to: 'true',
  },
  {
    defect: 'runJob gives up without waiting for an instance, or withdrawing its request',
    file: 'client/operate-job.ts',
    from: 'own?.wake();',
    to: "throw new JobRefusedError(name, 'is slow.');",
  },
  {
    defect: "runJob returns another request's run",
    file: 'client/operate-job.ts',
    from: 'request?.id === id',
    to: 'request !== undefined',
  },
  {
    defect: 'two schedules both get the tick that they have chosen from one record',
    file: 'core/jobs/pauses.ts',
    from: 'isOvertaken(job, owner, tick.atMs)',
    to: 'false',
  },
  {
    defect: "a request reruns a moved job's last tick under the new time",
    file: 'recipes/jobs/every/requested-runs.ts',
    from: 'isSkipped ? latestMs : run.tickMs',
    to: 'latestMs',
  },
  {
    defect: 'a half-done tick is repeated under the time of the new schedule',
    file: 'recipes/jobs/every/next-step.ts',
    from: 'run !== undefined && isInherited(run, rules)',
    to: 'false',
  },
];
