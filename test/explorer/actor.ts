import { pause } from '../../src/runtime/clock.ts';
import type { Checks } from './checks.ts';
import { callDatabase } from './network/calls.ts';
import type { Process, Scheduler } from './scheduler.ts';

/** A process that runs one of a scenario's programs. */
export class Actor {
  readonly name: string;
  readonly process: Process;
  protected readonly checks: Checks;
  readonly #scheduler: Scheduler;

  constructor(scheduler: Scheduler, checks: Checks, process: Process) {
    this.#scheduler = scheduler;
    this.checks = checks;
    this.process = process;
    this.name = process.name;
  }

  /** Records an event. For example, `note('has paid')` lets a schedule say "until A has paid". */
  note(text: string): void {
    this.#scheduler.note(`${this.name} ${text}`);
  }

  /** Waits for `ms` of simulated time, or until the signal aborts. */
  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return pause(this.process.clock, ms, signal);
  }

  abortAfter(ms: number): AbortSignal {
    const controller = new AbortController();
    void this.sleep(ms).then(() => controller.abort());
    return controller.signal;
  }

  /** Sends a message called `kind` to a database or service of the application, where `perform` reads something. */
  read<T>(database: Process, kind: string, perform: () => T): Promise<T> {
    return callDatabase(this.#scheduler, this.process, database, { kind, effect: 'read', perform });
  }

  /** Like {@link read}, for a call that changes something. It can take effect even after it has failed. */
  write<T>(database: Process, kind: string, perform: () => T): Promise<T> {
    return callDatabase(this.#scheduler, this.process, database, { kind, effect: 'write', perform });
  }
}
