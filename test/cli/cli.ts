import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, vi } from 'vitest';
import { main } from '../../src/cli/main.ts';
import { open } from '../../src/client/open.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';

export const PAWL = fileURLToPath(new URL('../../bin/pawl.js', import.meta.url));

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** If a folder in `PATH` is unreadable, as root's are after `su`, the system reports a missing command as EACCES. */
export const READABLE_PATH = { PATH: '/usr/bin:/bin' };

/** Gives each test its own directory and database. After each test, it kills all processes that the test started. */
export class Bench {
  folder = '';
  readonly #program: string;
  readonly #main: typeof main;
  readonly #children = new Set<ChildProcess>();

  /**
   * @param program the file of the command-line program, for tests that start a process
   * @param programMain the main function of the same program, for tests without a process
   */
  constructor(program = PAWL, programMain = main) {
    this.#program = program;
    this.#main = programMain;
    // Every test starts processes, which is slow on a busy machine.
    vi.setConfig({ testTimeout: 90_000 });
    beforeEach(() => {
      this.folder = mkdtempSync(join(tmpdir(), 'pawl-cli-'));
    });
    afterEach(() => {
      for (const child of this.#children) child.kill('SIGKILL');
      this.#children.clear();
      for (let left = this.processes(); left.length > 0; left = this.processes()) {
        for (const pid of left) kill(pid);
      }
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  get db(): string {
    return join(this.folder, 'locks.db');
  }

  /**
   * The ids of all processes of this test that still run. Works only on Linux.
   *
   * A process belongs to the test if its environment or its working directory names the folder of the test. The environment alone
   * is not enough, because Redis overwrites it.
   */
  processes(): number[] {
    if (!existsSync('/proc/self/environ')) return [];
    return readdirSync('/proc')
      .map(Number)
      .filter((pid) => pid > 0 && (environmentOf(pid) + cwdOf(pid)).includes(this.folder));
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  /** Starts the program with the test's database. */
  start(args: readonly string[], env: Readonly<Record<string, string | undefined>> = {}): Running {
    return this.#track(
      spawn(process.execPath, [this.#program, ...args], {
        env: { ...process.env, PAWL_DB: this.db, ...env },
      }),
    );
  }

  /** Starts `pawl serve` on a free port, and waits until it accepts clients. */
  async serve(...args: string[]): Promise<{ server: Running; url: string }> {
    const server = this.start(['serve', '--port', '0', ...args]);
    return { server, url: await server.url() };
  }

  /** Starts a shell with the path of `pawl` in `$PAWL`. */
  shell(script: string): Running {
    const pawl = `${process.execPath} ${PAWL}`;
    return this.#track(
      spawn('sh', ['-c', script], { env: { ...process.env, PAWL_DB: this.db, PAWL: pawl } }),
    );
  }

  /**
   * Runs a command that ends by itself. Most commands run within this process, because it takes long to start a new one. To check
   * that a process ends, use {@link start}.
   */
  run(...args: string[]): Promise<Result> {
    return this.runWith({}, ...args);
  }

  /** Like {@link run}, with additional environment variables. */
  runWith(env: NodeJS.ProcessEnv, ...args: string[]): Promise<Result> {
    if (needsProcess(args)) return this.start(args, env).ended;
    return runHere(this.#main, args, { PAWL_DB: this.db, ...env });
  }

  /** Waits until the lock has a waiter. */
  async untilWaiting(lock: string): Promise<void> {
    const engine = await sqliteEngine({ path: this.db });
    const pawl = open(engine);
    for await (const { waiting } of pawl.watch(lock, { everyMs: 20 })) if (waiting > 0) break;
    await pawl.close();
    await engine.close();
  }

  #track(child: ChildProcess): Running {
    this.#children.add(child);
    const running = new Running(child);
    void running.ended.then(() => this.#children.delete(child));
    return running;
  }
}

/**
 * Whether a command needs its own standard streams. The program that `pawl run` starts writes to them directly. But `true` writes
 * nothing.
 */
function needsProcess([command, ...args]: readonly string[]): boolean {
  if (command === 'run') return args.includes('--') && args.at(-1) !== 'true';
  return command === 'fence-write' || command === 'demo';
}

let turn: Promise<unknown> = Promise.resolve();

/** Runs a command in this process. Calls run one after another, because all of them write to the same streams. */
function runHere(program: typeof main, args: readonly string[], env: NodeJS.ProcessEnv): Promise<Result> {
  const result = turn.then(async () => {
    const streams = [process.stdout, process.stderr];
    const texts = ['', ''];
    const restore = streams.map((stream, i) => {
      const listeners = stream.listeners('error');
      const spy = vi.spyOn(stream, 'write').mockImplementation((text) => {
        texts[i] = `${texts[i]}${text}`;
        return true;
      });
      return () => {
        spy.mockRestore();
        for (const each of stream.listeners('error'))
          if (!listeners.includes(each)) stream.off('error', each as () => void);
      };
    });
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    try {
      const code = await program(args);
      return { code, stdout: texts[0] ?? '', stderr: texts[1] ?? '' };
    } finally {
      vi.unstubAllEnvs();
      for (const each of restore) each();
    }
  });
  turn = result.catch(() => {});
  return result;
}

export class Running {
  readonly child: ChildProcess;
  readonly ended: Promise<Result>;
  stdout = '';
  stderr = '';

  constructor(child: ChildProcess) {
    this.child = child;
    child.stdout?.on('data', (chunk) => {
      this.stdout += chunk;
    });
    child.stderr?.on('data', (chunk) => {
      this.stderr += chunk;
    });
    this.ended = new Promise((resolve) => {
      child.once('close', (code) => resolve({ code, stdout: this.stdout, stderr: this.stderr }));
    });
  }

  /** Waits until `pawl serve` has printed its address. */
  async url(): Promise<string> {
    await this.prints('Serving');
    return /Serving \w+ at (\S+)/.exec(this.stdout)?.[1] ?? '';
  }

  /** Waits until the process has printed `text`. */
  async prints(text: string): Promise<void> {
    const ended = this.ended.then(({ stderr }) => {
      throw new Error(`The process ended without printing "${text}": ${stderr}`);
    });
    while (!this.stdout.includes(text)) {
      await Promise.race([new Promise((resolve) => this.child.stdout?.once('data', resolve)), ended]);
    }
    ended.catch(() => {});
  }
}

/** The environment variables of a process. Empty if the process has ended. */
function environmentOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1');
  } catch {
    return '';
  }
}

/** The working directory of a process. Empty if the process has ended. */
function cwdOf(pid: number): string {
  try {
    return readlinkSync(`/proc/${pid}/cwd`);
  } catch {
    return '';
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already ended.
  }
}
