import { readdirSync, readFileSync } from 'node:fs';
import { sleep, systemClock } from '../../runtime/clock.ts';
import { print } from '../output/terminal.ts';

/** Programs that move a step out of its process group, although the user only wanted a time limit or another user. */
const WRAPPERS = ['timeout', 'su', 'runuser'];
/** How often to check whether the steps have ended, in ms. That reads the list of all processes. */
const POLL_INTERVAL_MS = 50;

interface Process {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

/**
 * The process groups that `timeout`, `su` and `runuser` have started for a command's steps. Only Linux lists them. Any other group
 * was made on purpose, as for a daemon, and is left alone. `watchdog.ts` follows the same rule.
 */
export class Steps {
  readonly #command: number | undefined;
  readonly #onFound: (group: number) => void;
  /** The command's session, and those of its steps. */
  readonly #sessions = new Set<number>();
  readonly #groups = new Set<number>();
  #isAskedToStop = false;
  #isFinishing = false;
  #killAtMs: number | undefined;

  /** @param command the command's process ID, if it has started. */
  constructor(command: number | undefined, onFound: (group: number) => void) {
    this.#command = command;
    this.#onFound = onFound;
    if (command !== undefined && process.platform === 'linux') this.#sessions.add(command);
  }

  /** Finds the running steps. Call this before the command's group gets a signal, because `su` is the only link to its step. */
  find(): number[] {
    const all = this.#sessions.size === 0 ? [] : processes();
    for (const session of this.#sessions)
      for (const wrapper of all.filter((each) => each.session === session && WRAPPERS.includes(each.name))) {
        // `timeout` leads the new group itself, while `su` stays behind.
        const leaders = all.filter(
          ({ pid, parent }) => (wrapper.name === 'timeout' ? pid : parent) === wrapper.pid,
        );
        for (const step of leaders.filter(({ pid, group }) => pid === group && !this.#sessions.has(group))) {
          if (!this.#groups.has(step.group)) this.#onFound(step.group);
          this.#groups.add(step.group);
          this.#sessions.add(step.session);
        }
      }
    // The number of a group that has ended can be reused.
    for (const group of this.#groups)
      if (!all.some((each) => each.group === group && this.#sessions.has(each.session)))
        this.#groups.delete(group);
    return [...this.#groups];
  }

  /** Notes a signal that asks the command to stop. While the command runs, it decides what becomes of its steps. */
  askToStop(signal: NodeJS.Signals): void {
    // A command under `nohup` is meant to outlast a logout. Once it has exited, nothing shows whether it was.
    if (signal === 'SIGHUP' && (this.#isFinishing || ignoresHangUps(this.#command))) return;
    this.#isAskedToStop = true;
    this.#signal(this.#isFinishing ? signal : 0);
  }

  /** Sends SIGTERM, because the lock is about to be lost. {@link finish} sends SIGKILL after `graceMs`. */
  abort(graceMs: number): void {
    this.#killAtMs = systemClock.monotonicMs() + graceMs;
    this.#signal('SIGTERM');
  }

  /** Waits for the steps that have outlived the command, so that they end under the lock, as they would under flock(1). */
  async finish(exitCode: number): Promise<void> {
    this.#isFinishing = true;
    if (this.#killAtMs === undefined) {
      if (this.#isAskedToStop) this.#signal('SIGTERM');
      // A command that has succeeded has left such a step running on purpose.
      else if (exitCode === 0 || !this.#signal(0)) return;
      else
        print(
          'pawl: The command has failed, but one of its steps is still running. Keeping the lock until it ends.\n',
          process.stderr,
        );
    }
    while (this.#signal(0)) {
      const leftMs = (this.#killAtMs ?? Number.POSITIVE_INFINITY) - systemClock.monotonicMs();
      if (leftMs <= 0) return void this.#signal('SIGKILL');
      await sleep(systemClock, Math.min(POLL_INTERVAL_MS, leftMs));
    }
  }

  /** @returns false if no step is left. */
  #signal(signal: NodeJS.Signals | 0): boolean {
    const groups = this.find();
    for (const group of groups) unlessGone(() => process.kill(-group, signal));
    return groups.length > 0;
  }
}

function processes(): Process[] {
  return (unlessGone(() => readdirSync('/proc')) ?? []).filter(Number).flatMap((pid) => {
    const text = unlessGone(() => readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? '';
    const [, name = '', state, parent, group, session] =
      /^\d+ \((.*)\) (\S) (\d+) (\d+) (\d+)/s.exec(text) ?? [];
    if (state === undefined || state === 'Z') return [];
    return [
      { pid: Number(pid), name, parent: Number(parent), group: Number(group), session: Number(session) },
    ];
  });
}

function ignoresHangUps(pid: number | undefined): boolean {
  const status = unlessGone(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '';
  // This is a hexadecimal mask of signals, whose lowest bit stands for SIGHUP.
  return /^SigIgn:\s*\w*[13579bdf]$/m.test(status);
}

/** A process can exit at any moment, or belong to another user. */
function unlessGone<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}
