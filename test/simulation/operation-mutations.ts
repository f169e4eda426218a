import type { Mutation } from './plant.ts';

/** The defects that the simulation of the operations must find. `mutations.ts` tries them. */
export const OF_THE_OPERATIONS: readonly Mutation[] = [
  {
    defect: 'the store grants the ticks of a paused job',
    file: 'core/jobs/transition.ts',
    from: "if (isPaused(pause, nowMs)) return { kind: 'tickDone', paused: true };",
    to: '',
  },
  {
    defect: 'the end of a run deletes a pause',
    file: 'core/jobs/transition.ts',
    from: ' && !isPaused(job.pause, nowMs);',
    to: ';',
  },
  {
    defect: 'a tick that a pause has skipped runs afterwards',
    file: 'core/jobs/transition.ts',
    from: 'pause: { ...pause, untilMs: nowMs, resumed: true }',
    to: 'pause: undefined',
  },
  {
    defect: 'a pause skips ticks despite catchUpMs',
    file: 'core/jobs/owed.ts',
    from: 'catchUpMs === undefined ? latestTick(',
    to: 'catchUpMs === undefined || pause ? latestTick(',
  },
  {
    defect: 'the grant of an extra run keeps its request',
    file: 'core/jobs/transition.ts',
    from: '{ ...before, request: undefined, running:',
    to: '{ ...before, running:',
  },
  {
    defect: 'the store grants an extra run without its request',
    file: 'core/jobs/transition.ts',
    from: 'pending?.id === request && pending.tickMs === atMs && isTick',
    to: 'isTick',
  },
  {
    defect: 'a request never expires',
    file: 'core/jobs/transition.ts',
    from: 'Math.abs(nowMs - request.atMs) < request.untilMs - request.atMs',
    to: 'true',
  },
  {
    defect: 'two schedules both get the tick that they have chosen from one record',
    file: 'core/jobs/transition.ts',
    from: 'isCurrent(job, move, nowMs) && !isSkipped',
    to: '!isSkipped',
  },
  {
    defect: 'a lost run deletes a pause that has ended',
    file: 'core/jobs/transition.ts',
    from: "outcome !== 'lost' && (run.nextMs",
    to: '(run.nextMs',
  },
  {
    defect: 'a skip passes the present',
    file: 'core/jobs/transition.ts',
    from: 'if (throughMs > nowMs) return',
    to: 'if (false) return',
  },
  {
    defect: 'a skip leaves the cursor where it is',
    file: 'core/jobs/transition.ts',
    from: 'givenUp({ ...job, request: undefined }, to,',
    to: 'givenUp({ ...job, request: undefined }, cursor,',
  },
  {
    defect: 'a renamed job keeps running under its old name',
    file: 'core/jobs/transition.ts',
    from: '{ ...job, pause: forGood, request: undefined }',
    to: 'job',
  },
  {
    defect: 'a renamed job starts without its cursor',
    file: 'core/jobs/transition.ts',
    from: '{ ...event.job, request: undefined }',
    to: '{ ...event.job, request: undefined, cursor: { doneMs: 0 }, lastRun: undefined }',
  },
  {
    defect: 'a request moves with a renamed job, although its caller is refused',
    file: 'core/jobs/transition.ts',
    from: '{ ...event.job, request: undefined }',
    to: 'event.job',
  },
  {
    defect: 'a half-done tick is repeated under the time of the new schedule',
    file: 'core/jobs/owed.ts',
    from: 'const retry = halfDoneRun(job);',
    to: 'const retry = undefined;',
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
    from: '({ request }) => request?.id === id',
    to: '({ request }) => request !== undefined',
  },
];
