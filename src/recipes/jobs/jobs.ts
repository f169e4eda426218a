import { missingCallback } from '../../errors/call-arguments.ts';
import { ClosedError } from '../../errors/index.ts';
import { invalidArgument } from '../../errors/invalid-argument.ts';
import type { HeldLock, Locks } from '../../leases/locks.ts';
import { checkName } from '../../protocol/arguments.ts';
import { within } from '../../runtime/clock.ts';
import { printable } from '../../runtime/printable.ts';
import { TickWarnings } from './job-schedule.ts';
import { type Job, oncePer, type TickResult } from './once-per.ts';
import { Schedule } from './schedule.ts';
import { checkScheduleSettings, type Plan, type ScheduleSettings } from './schedule-settings.ts';
import { nowOf } from './schedule-waits.ts';
import { Timetable, type When } from './timetable.ts';

type Meter = <T>(call: Promise<TickResult<T>>) => Promise<TickResult<T>>;

/** The schedules of one client, and the runs that it has in progress. */
export class Jobs {
  readonly #locks: Locks;
  readonly #meter: Meter;
  readonly #warnings: TickWarnings;
  readonly #schedules = new Map<string, AbortController>();
  readonly #runs = new Map<Promise<unknown>, HeldLock>();
  #isFinishing = false;

  /** @param meter counts the result of a call */
  constructor(locks: Locks, meter: Meter) {
    this.#locks = locks;
    this.#meter = meter;
    this.#warnings = new TickWarnings(locks.log);
    locks.onDrain(() => this.stopSchedules());
  }

  /** See `Pawl.oncePer`. */
  oncePer<T>(job: Job<T>): Promise<TickResult<Awaited<T>>> {
    const forget = () => this.#runs.delete(call);
    const onStart = (held: HeldLock) => {
      this.#runs.set(call, held);
      if (this.#isFinishing) held.askToFinish('shutdown');
      call.then(forget, forget);
    };
    const call: Promise<TickResult<Awaited<T>>> = oncePer(this.#locks, this.#warnings, job, onStart);
    // The caller gets another promise, because `forget` would keep Node from reporting a rejection that nobody handles.
    return this.#meter(call.then((result) => result));
  }

  /** See `Pawl.every`. */
  every(name: string, when: When, callback: Plan['callback'], settings: ScheduleSettings): void {
    const locks = this.#locks;
    checkName(name);
    locks.checkBuiltName(name);
    if (typeof callback !== 'function') throw missingCallback('every', callback);
    const checked = checkScheduleSettings(locks, settings);
    const startMs = nowOf(locks.clock);
    const timetable = new Timetable(when, startMs);
    if (locks.isDraining || locks.isClosed) throw new ClosedError('This Pawl client');
    if (this.#schedules.has(name))
      throw invalidArgument(
        'name',
        `This client already has a schedule named "${printable(name)}", and two would take each other's ticks. Choose another name, or abort the signal of the first.`,
      );
    const { signal } = settings;
    if (signal?.aborted) return;
    const controller = new AbortController();
    const stop = () => controller.abort();
    const stopped = controller.signal;
    this.#schedules.set(name, controller);
    signal?.addEventListener('abort', stop);
    stopped.addEventListener('abort', () => {
      signal?.removeEventListener('abort', stop);
      this.#schedules.delete(name);
    });
    const plan = { ...checked, name, timetable, startMs, callback, stopped };
    const schedule = new Schedule(locks, { ...plan, oncePer: (job) => this.oncePer(job) });
    // The caller may be inside a lock's callback, whose lease the runs must not share.
    void locks.scopes.outside(() => schedule.run()).finally(stop);
  }

  stopSchedules(): void {
    for (const controller of [...this.#schedules.values()]) controller.abort();
  }

  /**
   * Shuts the jobs down, while the client still accepts other calls. A run that starts meanwhile is asked to finish too.
   *
   * @returns whether all runs have ended within `limitMs`
   */
  async finish(limitMs: number): Promise<boolean> {
    const { clock } = this.#locks;
    const untilMs = clock.monotonicMs() + limitMs;
    this.#isFinishing = true;
    this.stopSchedules();
    for (const held of this.#runs.values()) held.askToFinish('shutdown');
    while (this.#runs.size > 0) {
      const ended = Promise.allSettled(this.#runs.keys());
      if (!(await within(clock, Math.max(0, untilMs - clock.monotonicMs()), ended))) return false;
    }
    return true;
  }
}
