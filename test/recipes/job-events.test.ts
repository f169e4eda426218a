/*
 * Plays a job's events in any order against `transition` and `nextStep`, without a store. Two instances have different hours, their
 * messages arrive late, and an operator uses every verb except a removal, which asks Pawl to forget.
 */
import { expect, it } from 'vitest';
import type { Gap, Job, JobEvent } from '../../src/core/jobs/job.ts';
import { jobState } from '../../src/core/jobs/status.ts';
import { cursorOf, transition } from '../../src/core/jobs/transition.ts';
import { nextStep } from '../../src/recipes/jobs/every/next-step.ts';
import { Timetable } from '../../src/recipes/jobs/every/timetable.ts';
import { Chance } from '../simulation/chance.ts';
import { SEED } from '../support/seed.ts';
import { DAY, dailyAt, HOUR, MINUTE } from './schedule-scene.ts';

const ZERO = Date.UTC(2027, 2, 1);
const dayOf = (ms: number) => Math.floor((ms - ZERO) / DAY);
const covers = ({ tickMs, untilMs }: Gap, day: number) => dayOf(tickMs) <= day && day <= dayOf(untilMs);

function planOf(hour: number, isCron: boolean, catchesUp: boolean, repeats = true) {
  const cron = `0 ${hour} * * *`;
  const facts = { ...(isCron && { cron }), ...(catchesUp && { catchUpMs: 900 * DAY }), pollMs: 1000 };
  return { timetable: new Timetable(isCron ? cron : dailyAt(hour), ZERO), facts, repeats };
}
type Plan = ReturnType<typeof planOf>;

/** One history. Its fields are replaced instead of changed, so a shallow copy can branch off. */
class History {
  nowMs = ZERO + HOUR;
  job: Job | undefined;
  instances: { plan: Plan; sinceMs: number; sent?: JobEvent[] }[];
  runs: { tickMs: number; extra?: boolean; isSettled: boolean; isDone: boolean }[] = [];
  gaps: Gap[] = [];
  /** The latest start of an instance without `catchUpMs`, which may run a day that has run before it under another time. */
  freshMs = 0;
  events: string[] = [];

  constructor(plans: Plan[]) {
    this.instances = plans.map((plan) => ({ plan, sinceMs: this.nowMs }));
  }

  copy(): History {
    return Object.assign(new History([]), this);
  }

  check(holds: boolean, promise: string): void {
    if (!holds) expect.fail(`${promise}, after:\n${this.events.slice(-30).join('\n')}`);
  }

  apply(event: JobEvent): boolean {
    const [before, job] = [this.job, transition(this.job, event, this.nowMs)];
    if (typeof job !== 'object') return false;
    this.events = [...this.events, `${this.nowMs} ${event.kind} ${JSON.stringify(job.cursor)}`];
    this.job = job;
    const { doneMs = 0, tickMs = 0 } = before?.cursor.tickMs === undefined ? {} : before.cursor;
    this.check(job.cursor.doneMs >= doneMs && (job.cursor.tickMs ?? 0) >= tickMs, 'J1: the cursor goes back');
    this.check(job.cursor.doneMs <= this.nowMs, 'J4: the cursor passes the present');
    const isPaused = before && jobState('job', before, this.nowMs).status === 'paused';
    this.check(event.kind !== 'start' || !isPaused, 'J9: a run starts in a pause');
    this.gaps = [...new Set([...this.gaps, ...(job.gaps ?? []), ...(job.running?.gaps ?? [])])];
    return true;
  }

  /** An instance reads the record and decides. What it sends is on its way until {@link deliver}. */
  read(i: number): void {
    const { plan, sinceMs } = this.instances[i];
    const job = this.job && jobState('job', this.job, this.nowMs);
    const state = { name: 'job', job, doneTickMs: cursorOf(this.job).tickMs };
    const { kind, tickMs, nextMs, move } = nextStep(state, plan, undefined, sinceMs, this.nowMs);
    const start = (tick) => ({ kind: 'start', tick, owner: {}, slot: 0 });
    const sent = kind === 'run' ? [start({ atMs: tickMs, nextMs, move, takeOver: plan.repeats })] : [];
    if (kind !== 'run' && move) sent.push({ kind: 'move', move });
    const { id: request, tickMs: atMs, hasRun } = job?.request ?? {};
    if (kind === 'sleep' && move && atMs && (hasRun || plan.timetable.has(atMs)))
      sent.push(start({ atMs, request, takeOver: false }));
    this.instances = this.instances.with(i, { plan, sinceMs, sent });
  }

  deliver(i: number): void {
    if (this.instances[i].sent === undefined) this.read(i);
    const { plan, sinceMs, sent } = this.instances[i];
    // The lock keeps a second run out.
    const isApplied =
      this.job?.running === undefined && sent.map((event) => this.apply(event)).includes(true);
    if (isApplied && !plan.facts.catchUpMs) this.freshMs = Math.max(this.freshMs, sinceMs);
    this.instances = this.instances.with(i, { plan, sinceMs });
  }

  end(outcome: 'succeeded' | 'failed' | 'lost' | 'undo'): void {
    const { tickMs, extra, repeats } = this.job?.running ?? {};
    if (tickMs === undefined) return;
    if (outcome === 'undo') return void this.apply({ kind: 'undo' });
    for (const run of this.runs.filter((each) => dayOf(each.tickMs) === dayOf(tickMs))) {
      const isSame = run.tickMs === tickMs;
      this.check(isSame || Math.min(run.tickMs, tickMs) <= this.freshMs, 'J7: a day runs under two times');
      this.check(!isSame || extra || !run.isSettled, 'J1: a settled tick runs again without a request');
    }
    const isSkipped = (gap: Gap) =>
      gap.outcome === 'skipped' && gap.tickMs <= tickMs && tickMs <= gap.untilMs;
    this.check(extra || !this.gaps.some(isSkipped), 'J1: a skipped tick runs');
    const isSettled = outcome === 'succeeded' || !repeats;
    this.runs = [...this.runs, { tickMs, extra, isSettled, isDone: isSettled && !extra }];
    this.apply({ kind: 'end', outcome });
  }

  operate(action): void {
    if (this.job) this.apply({ ...action, by: 'ada' });
  }

  request(tickMs?: number): void {
    const hasRun = [...this.runs.filter(({ extra }) => !extra), ...this.gaps].some(
      (line) => line.tickMs === tickMs,
    );
    this.operate({ kind: 'run', id: String(this.events.length), tickMs, hasRun });
  }

  /** The history continues under the new name, so nothing that is on its way may start under the old one. */
  rename(): void {
    const old = this.job && transition(this.job, { kind: 'rename', to: 'new', by: 'ada' }, this.nowMs);
    if (typeof old !== 'object') return;
    const starts = this.instances.flatMap(({ sent = [] }) => sent.filter(({ kind }) => kind === 'start'));
    for (const event of [...starts, { kind: 'resume' }, { kind: 'run', id: 'late' }])
      this.check(
        typeof transition(old, event, this.nowMs) === 'string',
        'J9: the old name runs after a rename',
      );
    this.instances = this.instances.map(({ plan, sinceMs }) => ({ plan, sinceMs }));
  }

  reachTick(): void {
    this.nowMs = Math.min(...this.instances.map(({ plan }) => plan.timetable.next(this.nowMs))) + 2 * MINUTE;
  }

  /** Lets one instance work without faults. Then every day must have run, or have a line in the history. */
  finish(i: number, firstDay: number, catchesUp: boolean): void {
    this.end('lost');
    this.operate({ kind: 'resume' });
    const lastDay = dayOf(this.nowMs) + 1;
    this.nowMs = ZERO + lastDay * DAY + 12 * HOUR;
    for (let runs: unknown; runs !== this.runs; this.end('succeeded')) {
      runs = this.runs;
      this.read(i);
      this.deliver(i);
    }
    for (let day = firstDay; day <= lastDay; day += 1) {
      const runs = this.runs.filter(({ tickMs, extra }) => dayOf(tickMs) === day && !extra);
      const gaps = day < lastDay ? this.gaps.filter((gap) => covers(gap, day)) : [];
      this.check(runs.length + gaps.length > 0, `J5: day ${day} is lost without a line`);
      const isSettled =
        runs.some(({ isDone }) => isDone) || gaps.some(({ outcome }) => outcome === 'skipped');
      this.check(isSettled || !catchesUp, `J7: day ${day} is lost`);
    }
  }
}

const STEPS: ((history: History) => void)[] = [
  ...[0, 1].flatMap((i) => [
    (history) => history.read(i),
    (history) => history.deliver(i),
    (history) => history.request(history.instances[i].plan.timetable.latest(history.nowMs)),
  ]),
  ...['succeeded', 'lost', 'undo'].map((outcome) => (history) => history.end(outcome)),
  ...['pause', 'resume', 'skip'].map((kind) => (history) => history.operate({ kind })),
  (history) => history.request(),
  (history) => history.reachTick(),
];

it.each(
  [true, false].flatMap((isCron) => [
    [isCron, true, true],
    [isCron, false, false],
    [isCron, false, true],
  ]),
)(
  'J1, J5, J7, J9: no four steps break a promise, with cron %s, and catchUpMs %s and %s',
  (isCron, first, second) => {
    const start = new History([planOf(3, isCron, first), planOf(4, isCron, second)]);
    start.deliver(0);
    start.reachTick();
    const seen = new Set<string>();
    let level = [start];
    for (let depth = 0; depth < 4; depth += 1)
      level = level.flatMap((from) =>
        STEPS.flatMap((step) => {
          const history = from.copy();
          step(history);
          const key = JSON.stringify([
            history.job,
            history.nowMs,
            history.runs,
            history.instances.map(({ sent }) => sent),
          ]);
          if (seen.has(key)) return [];
          seen.add(key);
          for (const i of [0, 1]) history.copy().finish(i, 0, first && second);
          return [history];
        }),
      );
    expect(seen.size).toBeGreaterThan(500);
  },
);

it('J1, J5, J7, J9: no history of 100 random steps and restarts breaks a promise', () => {
  for (let seed = SEED; seed < SEED + Number(process.env.PAWL_SIM_RUNS ?? 300); seed += 1) {
    const chance = new Chance(seed);
    const [isCron, share] = [chance.happens(0.5), chance.pick([1, 1, 0, 0.5])];
    const somePlan = () =>
      planOf(chance.pick([2, 3, 3, 4, 9]), isCron, chance.happens(share), chance.happens(0.7));
    const history = new History([somePlan(), somePlan()]);
    history.events = [`seed ${seed}`];
    history.deliver(0);
    const pastMs = () => history.nowMs - chance.from(-HOUR, 2 * DAY);
    const rareSteps = [
      () => (history.nowMs += chance.pick([20_000, 30 * MINUTE, 7 * HOUR, 30 * HOUR])),
      () =>
        (history.instances = history.instances.with(chance.pick([0, 1]), {
          plan: somePlan(),
          sinceMs: history.nowMs,
        })),
      () => history.operate({ kind: 'pause', forMs: chance.pick([HOUR, DAY]) }),
      () => history.operate({ kind: 'skip', throughMs: pastMs() }),
      () => history.request(chance.pick(history.instances).plan.timetable.latest(pastMs())),
      () => history.operate({ kind: 'withdraw', id: history.job.request?.id }),
      () => history.end('failed'),
      () => history.rename(),
    ];
    const usualSteps = [() => history.deliver(chance.pick([0, 1])), () => history.end('succeeded')];
    for (let step = 0; step < 100; step += 1)
      chance.pick(chance.pick([STEPS, STEPS, usualSteps, rareSteps]))(history);
    history.finish(chance.pick([0, 1]), 0, share === 1);
  }
});
