import { limitOf } from '../leases/options.ts';
import { unknownOption } from '../objects/option-names.ts';
import { sleep } from '../runtime/clock.ts';
import type { ClientLocks } from './client-locks.ts';

/** How often a drain checks whether anything is still running, in ms. */
const POLL_INTERVAL_MS = 10;
const MAX_NAMES = 10;
const MAX_EXIT_CODE = 255;

/** Shuts one client down: drains it if the caller asks for that, and then closes it. */
export class Shutdown {
  readonly #locks: ClientLocks;
  readonly #isIdle: () => boolean;
  readonly #close: () => Promise<void>;
  #untilMs = Number.POSITIVE_INFINITY;
  #done: Promise<void> | undefined;

  /** @param isIdle whether the recipes have nothing in progress */
  constructor(locks: ClientLocks, isIdle: () => boolean, close: () => Promise<void>) {
    this.#locks = locks;
    this.#isIdle = isIdle;
    this.#close = close;
  }

  /**
   * Starts the shutdown. If it is called several times, the earliest deadline applies.
   * @param settings can be any value, because users may register `close` as an event listener
   */
  begin(settings: unknown): Promise<void> {
    let drainMs: number | undefined;
    try {
      drainMs = this.#drainMsOf(settings);
    } catch (error) {
      return Promise.reject(error);
    }
    this.#untilMs = Math.min(this.#untilMs, this.#locks.clock.monotonicMs() + (drainMs ?? 0));
    // A listener of a signal may call this again before `#done` is set.
    if (this.#locks.isDraining || this.#locks.isClosed)
      return this.#done ?? Promise.resolve().then(() => this.#done);
    this.#done = drainMs === undefined ? this.#close() : this.#drain().then(this.#close);
    return this.#done;
  }

  #drainMsOf(settings: unknown): number | undefined {
    if (isDuration(settings)) {
      const message = `close ignores the number ${settings}, and doesn't wait for running callbacks. To let them finish, call close({ drainMs: ${settings} }).`;
      this.#locks.log.warn('PAWL_IGNORED_OPTION', message);
    }
    if (typeof settings !== 'object' || settings === null) return undefined;
    const { drainMs } = settings as { drainMs?: number };
    if (drainMs !== undefined) return limitOf('drainMs', drainMs, 0) ?? Number.POSITIVE_INFINITY;
    const unknown = unknownOption(settings, { drainMs: 1 });
    if (/drain/i.test(unknown?.name ?? ''))
      this.#locks.log.warn('PAWL_IGNORED_OPTION', `close ignores an option. ${unknown?.advice}`);
    return undefined;
  }

  async #drain(): Promise<void> {
    const { clock, keeper, scopes, log } = this.#locks;
    this.#locks.drain();
    while (!(keeper.isIdle && scopes.isIdle && this.#isIdle())) {
      const leftMs = this.#untilMs - clock.monotonicMs();
      if (leftMs <= 0) {
        const { names } = keeper;
        const locks = names.slice(0, MAX_NAMES);
        const which = locks.length === 0 ? '' : ` (${locks.map((name) => JSON.stringify(name)).join(', ')})`;
        const message = `drainMs ran out while a callback was still running or a lock was still held${which}. Make your callbacks return when lease.finishRequested aborts, release every lease from acquire, or raise drainMs.`;
        return log.note('warn', 'drainTimedOut', message, { locks, count: names.length });
      }
      await sleep(clock, Math.min(POLL_INTERVAL_MS, leftMs));
    }
  }
}

/** Whether an argument of `close` is meant as a time. As a listener of `exit` or `beforeExit`, it gets an exit code instead. */
function isDuration(argument: unknown): argument is number {
  return (
    typeof argument === 'number' && argument > MAX_EXIT_CODE && argument !== globalThis.process?.exitCode
  );
}
