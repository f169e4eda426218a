import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { afterAll, beforeAll, inject, onTestFinished } from 'vitest';
import { expectNoSuspiciousName } from '../samples/output.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { freePort } from '../support/servers/server-tools.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const BUILT = ['node_modules', 'dist', '.next', '.wrangler', 'generated'];
const INSTALL_TIMEOUT_MS = 600_000;
const WAIT_TIMEOUT_MS = 60_000;

type Environment = Readonly<Record<string, string>>;

/** A user's environment: without the settings of the npm and the Vitest that run the tests. */
function environment(more: Environment): NodeJS.ProcessEnv {
  const isOurs =
    /^(npm_(package|lifecycle|config_(local_)?prefix)|NODE_(ENV|OPTIONS|PATH|COMPILE_CACHE)$|VITEST|PAWL_)/;
  const inherited = Object.entries(process.env).filter(([name]) => !isOurs.test(name));
  return { ...Object.fromEntries(inherited), DO_NOT_TRACK: '1', NO_COLOR: '1', ...more };
}

/** A copy of a user's project outside the repository, with the packed package in place of its dependency `pawl`. */
export class Application {
  folder = '';

  /**
   * Installs and builds the project before the tests of the calling file, and removes it after them.
   *
   * @param source its folder, from the root of the repository
   */
  constructor(source: string) {
    beforeAll(async () => {
      this.folder = mkdtempSync(join(tmpdir(), `pawl-${basename(source)}-`));
      const filter = (path: string) => !BUILT.includes(basename(path));
      cpSync(join(root, source), this.folder, { recursive: true, filter });
      await this.run(`npm install --prefer-offline ${inject('tarball')}`);
      await this.run('npm run build --if-present');
    }, INSTALL_TIMEOUT_MS);
    afterAll(() => rmSync(this.folder, { recursive: true, force: true }));
  }

  read(file: string): string {
    return readFileSync(join(this.folder, file), 'utf8');
  }

  /** Runs a shell command in the project. @returns its standard output, and its standard error */
  async run(command: string, env: Environment = {}): Promise<{ stdout: string; stderr: string }> {
    const options = { cwd: this.folder, env: environment(env), timeout: INSTALL_TIMEOUT_MS };
    return promisify(execFile)('sh', ['-c', command], options).catch((error) => {
      throw new Error(`${error.message}${error.stdout}`);
    });
  }

  /** Starts an instance that doesn't listen on a port. It is killed when the test ends. */
  spawn(env: Environment = {}, command = 'npm start'): Replica {
    const replica = new Replica(command, this.folder, env);
    onTestFinished(() => replica.kill().then(() => expectNoSuspiciousName(replica.output)));
    return replica;
  }

  /** Starts an instance, and waits until it listens on the free port that it gets in `PORT`. It is killed when the test ends. */
  async start(env: Environment = {}, command = 'npm start'): Promise<Replica> {
    const replica = await this.serve(env, command);
    onTestFinished(() => replica.kill().then(() => expectNoSuspiciousName(replica.output)));
    return replica;
  }

  /** Like {@link start}, but the caller must kill the instance. */
  async serve(env: Environment = {}, command = 'npm start'): Promise<Replica> {
    const port = await freePort();
    const replica = new Replica(command, this.folder, { ...env, PORT: `${port}` });
    await replica
      .until(() => listens(port), `a listener on port ${port}`)
      .catch(async (error) => {
        await replica.kill();
        throw error;
      });
    return replica;
  }

  /**
   * Makes a database on the shared Postgres server, with the tables of the project's `schema.sql`.
   *
   * @param migration a command that creates the tables instead
   */
  async database(
    migration?: string,
  ): Promise<{ url: string; rows(query: string): Promise<Record<string, unknown>[]> }> {
    const database = new PostgresDatabase();
    await database.create();
    const client = new Client({ connectionString: database.url });
    await client.connect();
    onTestFinished(() => client.end());
    if (migration === undefined) await client.query(this.read('schema.sql'));
    else await this.run(migration, { DATABASE_URL: database.url });
    return { url: database.url, rows: async (query) => (await client.query(query)).rows };
  }
}

/** A running command, with all its child processes. */
export class Replica {
  readonly url: string;
  /** Its standard output and standard error so far. */
  output = '';
  readonly #child: ChildProcess;
  readonly #ended: Promise<void>;
  #hasEnded = false;

  constructor(command: string, cwd: string, env: Environment) {
    this.url = `http://127.0.0.1:${env.PORT}`;
    this.#child = spawn('sh', ['-c', command], { cwd, env: environment(env), detached: true });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (text) => {
        this.output += text;
      });
    }
    this.#ended = new Promise((resolve) => this.#child.once('close', resolve)).then(() => {
      this.#hasEnded = true;
    });
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** The exit code of the command, or the signal that ended it. It is `undefined` while the command runs. */
  get exit(): number | string | undefined {
    return this.#hasEnded ? (this.#child.exitCode ?? this.#child.signalCode) : undefined;
  }

  /** Sends a POST request. @returns the status and the JSON of the answer */
  async post(path: string, body?: object): Promise<{ status: number; body: unknown }> {
    const headers = { 'content-type': 'application/json', connection: 'close' };
    const response = await fetch(this.url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    const text = await response.text();
    const isJson = response.headers.get('content-type')?.includes('json');
    return { status: response.status, body: isJson ? JSON.parse(text) : `${text}\n${this.output}` };
  }

  /** Waits until the output has this text. */
  says(text: string): Promise<void> {
    return this.until(() => this.output.includes(text), `"${text}"`);
  }

  async until(isReady: () => boolean | Promise<boolean>, what: string): Promise<void> {
    for (const untilMs = Date.now() + WAIT_TIMEOUT_MS; !(await isReady()); await sleep(20)) {
      const isOver = this.#hasEnded || Date.now() > untilMs;
      if (isOver && !(await isReady()))
        throw new Error(`Waited in vain for ${what}. The output:\n${this.output}`);
    }
  }

  pause(): void {
    this.#signal('SIGSTOP');
  }

  resume(): void {
    this.#signal('SIGCONT');
  }

  /** Sends the signal, and waits until all processes have ended. */
  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#signal(signal);
    return this.#ended;
  }

  #signal(signal: NodeJS.Signals): void {
    try {
      if (!this.#hasEnded) process.kill(-Number(this.#child.pid), signal);
    } catch (error) {
      if (error.code !== 'ESRCH') throw error;
    }
  }
}

export function listens(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
  }).finally(() => socket.destroy());
}
