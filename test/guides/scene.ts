import { execFile } from 'node:child_process';
import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { listens, Replica } from '../examples/application.ts';
import { assemble, CHECKOUT } from '../samples/assemble.ts';
import { installedOnce } from '../support/servers/installed-once.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { PostgresServer } from '../support/servers/postgres-server.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { Outside } from './outside.ts';
import type { Replacements, Row } from './row.ts';

const root = join(import.meta.dirname, '../..');
const PATH = [dirname(process.execPath), join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter);
/** The longest that anything takes is 90 seconds, until `once` treats a run as crashed. */
const PATIENCE_MS = 150_000;

interface Outcome {
  readonly ok: boolean;
  readonly text: string;
}

/** The code blocks of a page that `assemble` doesn't handle, such as `sql`. */
export function blocksOf(page: string, language: string): string[] {
  const block = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms');
  return [...CHECKOUT.read(page).matchAll(block)].map(([, text]) => text);
}

/** Installs npm packages, separated by spaces, once for each machine. @returns their `node_modules` folder */
export function installed(specs: string): string {
  const script = 'npm install --prefix . --prefer-offline --ignore-scripts --no-audit --no-fund "$@"';
  return join(installedOnce(specs.replaceAll(/[/ ]/g, '-'), script, ...specs.split(' ')), 'node_modules');
}

/** One cell's database, outside service, and two instances of the sample. */
export class Scene {
  readonly row: Row;
  readonly outside = new Outside();
  // The folder is inside the project, so that the programs find the packages.
  readonly folder = mkdtempSync(join(root, 'test', '.snippets-'));
  /** The instance that is in the middle of its work when the fault begins. */
  first: Instance;
  second: Instance;
  url: string;
  server?: PostgresServer | RedisServer;
  /** Holds the locks if they aren't in the same database as the data. */
  #lockStore?: RedisServer;
  #isOver = false;

  constructor(row: Row) {
    this.row = row;
  }

  async start(replacements: Replacements, { needsOwnServer = false, separateLocks = false }): Promise<void> {
    this.#writeFiles(replacements);
    await this.#startDatabase(needsOwnServer);
    const env = {
      PATH: [this.folder, PATH].join(delimiter),
      DATABASE_URL: this.url,
      ...(separateLocks && { LOCKS_URL: await this.#startLockStore() }),
      OUTSIDE_URL: await this.outside.start(),
      NODE_OPTIONS: '--conditions=pawl-source',
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
    };
    [this.first, this.second] = ['a', 'b'].map((name) => new Instance(this, name, env));
    await Promise.all([this.first.start(), this.second.start()]);
  }

  async #startLockStore(): Promise<string> {
    this.#lockStore = new RedisServer();
    await this.#lockStore.start(true);
    return `redis://127.0.0.1:${this.#lockStore.port}`;
  }

  async #startDatabase(needsOwnServer: boolean): Promise<void> {
    const { database, page, sql = '' } = this.row;
    if (database === 'redis') {
      this.server = new RedisServer();
      await this.server.start(true);
      this.url = `redis://127.0.0.1:${this.server.port}`;
      return;
    }
    if (needsOwnServer) {
      this.server = new PostgresServer();
      await this.server.start();
      this.url = `postgres://postgres@127.0.0.1:${this.server.port}/postgres`;
    } else {
      const shared = new PostgresDatabase();
      await shared.create();
      this.url = shared.url;
    }
    await this.query([...blocksOf(page, 'sql'), sql].join('\n'));
  }

  #writeFiles(replacements: Replacements): void {
    const { page, frame, files: others, install } = this.row;
    const files = { ...others };
    if (frame !== undefined) {
      const start = `import { openClients, openPool, outside } from '../guides/instance.ts';\nconsole.log('started');`;
      files['main.js'] = stripTypeScriptTypes(assemble(`${start}\n${frame}\n`, page));
    }
    for (const [text, replacement] of Object.entries(replacements)) {
      const name = Object.keys(files).find((each) => files[each].includes(text));
      if (name === undefined) throw new Error(`The sample in ${page} doesn't contain "${text}".`);
      files[name] = files[name].replace(text, replacement);
    }
    for (const [name, text] of Object.entries(files))
      writeFileSync(join(this.folder, name), text, { mode: 0o755 });
    if (install) symlinkSync(installed(install), join(this.folder, 'node_modules'));
  }

  /** Runs a shell command in the folder of the sample. @returns its output */
  async run(command: string): Promise<string> {
    const env = { ...process.env, PATH, PAWL_DB: this.url };
    return (await promisify(execFile)('sh', ['-c', command], { cwd: this.folder, env })).stdout;
  }

  /** @returns the values in the first column of the result */
  async query(sql: string): Promise<unknown[]> {
    const client = new Client(this.url);
    await client.connect();
    const { rows } = await client.query({ text: sql, rowMode: 'array' }).finally(() => client.end());
    return rows?.map(([value]) => value);
  }

  async until(what: string, isTrue: () => unknown, everyMs = 50): Promise<void> {
    for (const untilMs = Date.now() + PATIENCE_MS; !(await isTrue()); await sleep(everyMs)) {
      const crashed = [this.first, this.second].find((instance) => instance.hasCrashed);
      if (crashed) throw new Error(`Instance ${crashed.name} crashed.`);
      if (this.#isOver || Date.now() > untilMs) throw new Error(`Timed out while waiting until ${what}.`);
    }
  }

  /** What happened so far, for the message of a failed test. */
  describe(): string {
    const calls = this.outside.calls.map(({ by, what, state }) => `${by} ${what} ${state}`);
    const outputs = [this.first, this.second].map(
      (each) => `Instance ${each?.name} (${each?.story}):\n${each?.process?.output.slice(-2000)}`,
    );
    return [`Calls: ${calls.join(', ')}`, ...outputs].join('\n');
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all([this.first?.kill(), this.second?.kill()]);
    this.outside.stop();
    await Promise.all([this.server?.stop(), this.#lockStore?.stop()]);
    await rm(this.folder, { recursive: true, force: true });
  }
}

/** One instance of the application. If the sample is a command, each request starts a new process. */
export class Instance {
  readonly name: string;
  process: Replica;
  /** Whether the test has killed this instance or told it to shut down. */
  isStopped = false;
  /** How many calls the outside service had received when the current process started. */
  #earlierCalls = 0;
  readonly #outcomes: string[] = [];
  readonly #scene: Scene;
  readonly #env: Record<string, string>;

  constructor(scene: Scene, name: string, env: Record<string, string>) {
    this.name = name;
    this.#scene = scene;
    this.#env = { ...env, NAME: name };
  }

  /** The outcomes of its requests without repetitions, such as "PAWL_ONCE_RUNNING, ok". */
  get story(): string {
    return this.#outcomes.filter((text, i, all) => text !== all[i - 1]).join(', ');
  }

  get hasCrashed(): boolean {
    return this.#scene.row.kind !== 'command' && !this.isStopped && this.process?.exit !== undefined;
  }

  async start(): Promise<void> {
    const { kind } = this.#scene.row;
    if (kind === 'command') return;
    const port = await freePort();
    this.process = new Replica('exec node main.js', this.#scene.folder, { ...this.#env, PORT: `${port}` });
    await this.#scene.until(`${this.name} has started`, () =>
      kind === 'loop' ? this.process.output.includes('started') : listens(port),
    );
  }

  /** Asks the instance to do its work once. @returns whether it succeeded */
  async request(): Promise<boolean> {
    const { ok, text } = await (this.#scene.row.kind === 'command' ? this.#runCommand() : this.#post());
    this.#outcomes.push(text);
    return ok;
  }

  async #post(): Promise<Outcome> {
    const options = {
      method: 'POST',
      headers: { connection: 'close' },
      signal: AbortSignal.timeout(PATIENCE_MS),
    };
    try {
      const response = await fetch(this.process.url + (this.#scene.row.path ?? '/'), options);
      const text = await response.text();
      return { ok: response.ok, text: this.#scene.row.path ? `${response.status}` : text };
    } catch (error) {
      return { ok: false, text: error.name === 'TimeoutError' ? 'hung' : 'no response' };
    }
  }

  async #runCommand(): Promise<Outcome> {
    if (this.isStopped) throw new Error(`Instance ${this.name} was stopped.`);
    this.#earlierCalls = this.#scene.outside.calls.length;
    this.process = new Replica(this.#scene.row.command, this.#scene.folder, this.#env);
    await this.#scene.until(`${this.name} has exited`, () => this.process.exit !== undefined);
    const { exit, output } = this.process;
    const lastLine = output.trim().split('\n').at(-1);
    return { ok: exit === 0, text: `${lastLine} (${exit})`.trim() };
  }

  /** Resolves when the instance has done its work again. A request is repeated until it succeeds, as a client would do. */
  succeeds(): Promise<void> {
    const { row, outside } = this.#scene;
    if (row.kind !== 'loop') return this.#scene.until(`${this.name} succeeds`, () => this.request(), 1000);
    const before = outside.calls.length;
    const isOurs = ({ by, state }) => by === this.name && state === 'succeeded';
    return this.#scene.until(`${this.name} works`, () => outside.calls.slice(before).some(isOurs));
  }

  /** Sends a signal to all processes of the instance, as if it had hit the whole machine. */
  signal(signal: NodeJS.Signals): void {
    if (this.process === undefined || this.process.exit !== undefined) return;
    // `pawl run` starts its command in a process group of its own.
    const callers = this.#scene.outside.calls.slice(this.#earlierCalls).filter(({ by }) => by === this.name);
    for (const pid of new Set([this.process.pid, ...callers.map((call) => call.pid)])) {
      try {
        process.kill(pid, signal);
      } catch (error) {
        if (error.code !== 'ESRCH') throw error;
      }
    }
  }

  async kill(): Promise<void> {
    this.isStopped = true;
    this.signal('SIGKILL');
    await this.process?.kill();
  }

  /** Sends a signal to the main process only, as Kubernetes does, and waits until it has exited. */
  async terminate(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.isStopped = true;
    process.kill(this.process.pid, signal);
    await this.#scene.until(`${this.name} has exited`, () => this.process.exit !== undefined);
  }
}
