import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { chownSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nowMs } from '../machine-time.ts';
import { endProcess, isRoot, userIds } from './programs.ts';

/** How long a server may take to start on a busy machine, in ms. */
const READY_LIMIT_MS = 60_000;
const LOOK_EVERY_MS = 25;
/** How many characters of a server's latest output are kept. */
const KEPT_OUTPUT = 4000;

/** A server on this machine, with a free port and a temporary folder. After a crash, it can start again with its data. */
export abstract class LocalServer {
  /** The server's port. It is known after `start`. */
  port = 0;
  protected readonly killSignal: NodeJS.Signals = 'SIGKILL';
  readonly #name: string;
  readonly #user: ReturnType<typeof userIds>;
  #folder: string | undefined;
  #process: ChildProcess | undefined;
  #stopped = false;

  /** @param user for a server that refuses to run as root. If this process is root, this user runs the server. */
  constructor(name: string, user?: string) {
    this.#name = name;
    this.#user = user !== undefined && isRoot() ? userIds(user) : undefined;
  }

  /** Starts the server. Resolves when the server accepts clients. */
  abstract start(): Promise<void>;

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  /** Pauses the server (`SIGSTOP`), or continues it (`SIGCONT`). */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#process?.kill(signal);
  }

  /** Kills the server, like a crash. */
  kill(): Promise<void> {
    return endProcess(this.#process, this.killSignal);
  }

  /** Stops the server and removes its data. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.kill();
    if (this.#folder === undefined) return;
    // A child process can outlive the server and create a file during the removal, as Redis's does when it rewrites the log.
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 10 });
  }

  protected get folder(): string {
    // `stop` can come while the server starts. Then the start must not leave a folder or a process behind.
    if (this.#stopped) throw new Error(`${this.#name} was stopped.`);
    this.#folder ??= this.own(mkdtempSync(join(tmpdir(), `pawl-${this.#name.toLowerCase()}-`)));
    return this.#folder;
  }

  protected get data(): string {
    return join(this.folder, 'data');
  }

  /** The folder and the user for all programs of this server. */
  protected get spawnOptions(): Pick<SpawnOptions, 'cwd' | 'uid' | 'gid'> {
    return { cwd: this.folder, ...this.#user };
  }

  /** Gives a file to the user who runs the server. @returns `path` */
  protected own(path: string): string {
    if (this.#user !== undefined) chownSync(path, this.#user.uid, this.#user.gid);
    return path;
  }

  /**
   * Starts the server's process, and waits until it is ready.
   *
   * @param ready what the server prints when it is ready, or a function that asks the server.
   */
  protected async run(
    program: string,
    args: readonly string[],
    ready: RegExp | (() => Promise<boolean>),
    env = process.env,
  ): Promise<void> {
    const server = spawn(program, args, { ...this.spawnOptions, env, stdio: ['ignore', 'pipe', 'pipe'] });
    this.#process = server;
    let [said, saidReady, ended] = ['', false, false];
    const hear = (text: unknown) => {
      saidReady ||= ready instanceof RegExp && ready.test(said + text);
      said = (said + text).slice(-KEPT_OUTPUT);
    };
    server.stdout.on('data', hear);
    server.stderr.on('data', hear);
    server.on('error', hear).on('close', () => {
      ended = true;
    });
    const untilMs = nowMs() + READY_LIMIT_MS;
    while (!(ready instanceof RegExp ? saidReady : await ready())) {
      if (ended) throw new Error(`${this.#name} ended before it was ready: ${said.trim()}`);
      if (nowMs() > untilMs) throw new Error(`${this.#name} was not ready within ${READY_LIMIT_MS} ms.`);
      await sleep(LOOK_EVERY_MS);
    }
  }
}
