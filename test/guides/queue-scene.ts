import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { ts } from 'ts-morph';
import type { TestContext } from 'vitest';
import { postgresUrl } from '../advice/database-setup.ts';
import { listens, Replica } from '../examples/application.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { PostgresServer } from '../support/servers/postgres-server.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { Outside } from './outside.ts';
import { PAGE, type WorkerProgram } from './queue-workers.ts';
import { blocksOf, installed } from './scene.ts';

const PATIENCE_MS = 150_000;
const ACCOUNTS = 'CREATE TABLE account AS SELECT generate_series(0, 99) AS id, 0 AS balance';
/** Nest finds the arguments of a constructor in its metadata, which esbuild doesn't emit. */
const COMPILER_OPTIONS = {
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.ESNext,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
};

/** What {@link QueueScene.outcome} returns if each of `count` payments was credited once, and got one receipt. */
export const allDone = (count: number) => ({ failed: 0, credited: count, receipts: count, repeated: [] });

/** Payments of 1, each to its own account. */
export const payments = (count: number, from = 0) =>
  Array.from({ length: count }, (_, i) => ({ paymentId: `p${from + i}`, accountId: from + i, amount: 1 }));

/** One test's servers, email provider and worker processes. */
export class QueueScene {
  readonly provider = new Outside();
  readonly redis = new RedisServer();
  /** The locks' database, if the test has asked for one that it can restart. */
  lockServer?: PostgresServer;
  readonly #program: WorkerProgram;
  readonly #database = new PostgresDatabase();
  readonly #workers: Replica[] = [];
  /** The workers that should be running. */
  readonly #running = new Set<Replica>();
  #folder: string;
  #env: Record<string, string>;

  constructor(program: WorkerProgram, { onTestFailed, onTestFinished, task }: TestContext) {
    this.#program = program;
    onTestFailed(() => console.error(`${task.name}\n${this.#describe()}`));
    onTestFinished(() => this.#stop());
  }

  /** With `ownServer`, {@link lockServer} also has the data, and the jobs of a queue that uses Postgres. */
  async start({ separateLocks = false, ownServer = false } = {}): Promise<this> {
    // The folder is inside the project, so that the programs find the packages.
    this.#folder = await mkdtemp(join(import.meta.dirname, '../.snippets-'));
    await symlink(installed(this.#program.packages), join(this.#folder, 'node_modules'));
    if (separateLocks || ownServer) this.lockServer = new PostgresServer();
    await Promise.all([this.#database.create(), this.redis.start(), this.lockServer?.start()]);
    this.#env = {
      DATABASE_URL: ownServer ? postgresUrl(this.lockServer) : this.#database.url,
      LOCKS_URL: this.lockServer ? postgresUrl(this.lockServer) : this.#database.url,
      REDIS_PORT: `${this.redis.port}`,
      OUTSIDE_URL: await this.provider.start(),
      NODE_OPTIONS: '--conditions=pawl-source',
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
    };
    await this.query([...blocksOf(PAGE, 'sql'), ACCOUNTS].join('\n'));
    return this;
  }

  async startWorker(env = {}, { text } = this.#program): Promise<Replica> {
    const name = `worker${this.#workers.length}`;
    const { outputText } = ts.transpileModule(text, { compilerOptions: COMPILER_OPTIONS });
    await writeFile(join(this.#folder, `${name}.js`), outputText);
    const port = await freePort();
    const command = `exec "${process.execPath}" ${name}.js`;
    const worker = new Replica(command, this.#folder, { ...this.#env, ...env, NAME: name, PORT: `${port}` });
    this.#workers.push(worker);
    this.#running.add(worker);
    await this.until(`${name} has started`, () => listens(port));
    return worker;
  }

  /** Sends a signal that ends the worker, and resolves when it has exited. */
  stopWorker(worker: Replica, signal: NodeJS.Signals): Promise<void> {
    this.#running.delete(worker);
    return worker.kill(signal);
  }

  /** Calls one of the functions that the program has passed to `serve`, by default in the newest worker. */
  async call(name: string, argument?: unknown, worker = this.#workers.at(-1)) {
    return (await worker.post(`/${name}`, { argument })).body;
  }

  /** @returns the values in the first column of the result */
  async query(sql: string): Promise<unknown[]> {
    const client = new Client(this.#env.DATABASE_URL);
    await client.connect();
    const { rows } = await client.query({ text: sql, rowMode: 'array' }).finally(() => client.end());
    return rows?.map(([value]) => value);
  }

  /** Waits until the provider is holding this many requests. */
  untilSending(count: number): Promise<void> {
    const open = () => this.provider.calls.filter(({ state }) => state === 'open');
    return this.until(`${count} receipts are being sent`, () => open().length >= count);
  }

  async until(what: string, isTrue: () => unknown): Promise<void> {
    for (const untilMs = Date.now() + PATIENCE_MS; !(await isTrue()); await sleep(200)) {
      if ([...this.#running].some(({ exit }) => exit !== undefined)) throw new Error('A worker has exited.');
      if (Date.now() > untilMs) throw new Error(`Timed out while waiting until ${what}.`);
    }
  }

  /**
   * Waits until the queue has nothing left to do. A receipt only counts if the provider has responded to its request, and
   * `repeated` lists the keys for which it has done so twice.
   */
  async outcome() {
    await this.until('the queue is empty', async () => (await this.call('counts')).open === 0);
    const keys = this.provider.calls.filter(({ state }) => state === 'succeeded').map(({ what }) => what);
    return {
      failed: (await this.call('counts')).failed,
      credited: (await this.query('SELECT sum(balance)::int FROM account'))[0],
      receipts: new Set(keys).size,
      repeated: keys.filter((key, i) => keys.indexOf(key) < i),
    };
  }

  #describe(): string {
    const calls = this.provider.calls.map(({ by, what, state }) => `${by} ${what} ${state}`);
    const outputs = this.#workers.map(
      ({ output, exit }, i) => `worker${i} (${exit}):\n${output.slice(-2000)}`,
    );
    return [`Calls: ${calls.join(', ')}`, ...outputs].join('\n');
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.kill()));
    this.provider.stop();
    await Promise.all([this.redis.stop(), this.lockServer?.stop()]);
    if (this.#folder) await rm(this.#folder, { recursive: true, force: true });
  }
}
