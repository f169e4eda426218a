import { isError } from '../runtime/builtins.ts';
import type { Clock } from '../runtime/clock.ts';

/** The severity of a log entry. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** An event for a structured log. It never contains access tokens or session ids. */
export interface LogEntry {
  readonly level: LogLevel;
  /** The name of the event, for example `connectionOpened`. */
  readonly event: string;
  /** When the event happened, in ms since the epoch. */
  readonly atMs: number;
  readonly [field: string]: unknown;
}

/** Passes log entries to the user's function. */
export class Log {
  readonly #clock: Clock;
  readonly #write: (entry: LogEntry) => void;

  constructor(clock: Clock, write: (entry: LogEntry) => void = () => {}) {
    this.#clock = clock;
    this.#write = write;
  }

  note(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>> = {}): void {
    try {
      this.#write({ level, event, atMs: this.#clock.wallMs(), ...fields });
    } catch {
      // An error in the user's log function must not affect the locks.
    }
  }

  fault(where: string, error: unknown): void {
    const stack = isError(error) ? error.stack : String(error);
    this.note('error', 'fault', { where, stack });
  }
}
