import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { LockerSettings } from './locker.ts';
import { TcpProxy } from './tcp-proxy.ts';
import type { WorkerLine, WorkerSettings } from './worker.ts';

/** The program of a worker. Its arguments are `torture-worker SETTINGS`. */
const PROGRAM = fileURLToPath(new URL('../../bin/pawl-lab.js', import.meta.url));
/** How much error output of a crashed worker is kept, in characters. */
const LAST_WORDS = 1000;

export interface WorkerProcessOptions {
  readonly settings: Omit<WorkerSettings, 'locker'>;
  /** The ports of the servers. The worker connects to them through proxies. */
  readonly ports: readonly number[];
  readonly locker: Omit<LockerSettings, 'ports'>;
  readonly hear: (line: WorkerLine, worker: WorkerProcess) => void;
  /** Called if the worker ends by itself. Gets the end of its error output. */
  readonly crashed: (lastWords: string) => void;
}

/**
 * The process of a worker, and the proxies between the worker and the servers. If the process ends, a new process replaces it.
 */
export class WorkerProcess {
  readonly #options: WorkerProcessOptions;
  readonly #proxies: readonly TcpProxy[];
  #proxyPorts: readonly number[] = [];
  #child: ChildProcess | undefined;
  #over = false;
  /** Whether the worker has read the counter and has not written yet, according to its reports. */
  #between = false;

  constructor(options: WorkerProcessOptions) {
    this.#options = options;
    this.#proxies = options.ports.map((port) => new TcpProxy(port));
  }

  get between(): boolean {
    return this.#between;
  }

  async start(): Promise<void> {
    const ports = [];
    for (const proxy of this.#proxies) ports.push(await proxy.listen());
    this.#proxyPorts = ports;
    this.#spawn();
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child?.kill(signal);
  }

  /** Kills the process. A new process starts at once. */
  kill(): void {
    const child = this.#child;
    this.#spawn();
    child?.kill('SIGKILL');
  }

  /** Cuts the worker's connections to the servers and refuses new ones. */
  cut(): void {
    for (const proxy of this.#proxies) proxy.set('cut');
  }

  /** Lets the worker connect again. */
  mend(): void {
    for (const proxy of this.#proxies) proxy.set('pass');
  }

  /** Ends the process, and waits for its end. No new process replaces it. */
  async end(): Promise<void> {
    this.#over = true;
    for (const proxy of this.#proxies) proxy.close();
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const gone = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await gone;
  }

  #spawn(): void {
    if (this.#over) return;
    const locker: LockerSettings = { ...this.#options.locker, ports: this.#proxyPorts };
    const settings: WorkerSettings = { ...this.#options.settings, locker };
    const args = [PROGRAM, 'torture-worker', JSON.stringify(settings)];
    const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    this.#child = child;
    this.#between = false;
    let rest = '';
    let lastWords = '';
    child.stdout.on('data', (chunk) => {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.#hear(JSON.parse(line), child);
    });
    child.stderr.on('data', (chunk) => {
      lastWords = (lastWords + chunk).slice(-LAST_WORDS);
    });
    child.stdin.on('error', () => {});
    child.once('exit', () => {
      if (this.#over || this.#child !== child) return;
      this.#options.crashed(lastWords);
      this.#spawn();
    });
  }

  #hear(line: WorkerLine, child: ChildProcess): void {
    if (child === this.#child) {
      if (line.kind === 'between') this.#between = true;
      if (line.kind === 'wrote') this.#between = false;
    }
    this.#options.hear(line, this);
  }
}
