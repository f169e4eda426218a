/** The processes of one run. A scenario adds its users to a world, and `play` then runs them to the end. */

import type { Engine } from '../../src/engines/engine.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { isPawlError } from '../../src/errors/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import type { PawlServer } from '../../src/server/index.ts';
import type { Release } from '../releases/release.ts';
import { Violation } from '../simulation/timeline.ts';
import { Actor } from './actor.ts';
import { Checks, TTL_MS } from './checks.ts';
import { HttpUser } from './http-user.ts';
import { remoteEngine } from './network/engine.ts';
import { Listener } from './network/listener.ts';
import { serveNextOn, urlOf } from './network/stand-ins.ts';
import type { Process, Scheduler } from './scheduler.ts';
import { pawlOf, SETUPS, type SetupName } from './setups.ts';
import { User } from './user.ts';

/** Every call must have ended after this long. */
const HORIZON_MS = 150_000;

export interface UserOptions {
  /** When the user's program starts. Default: 0. */
  readonly startMs?: number;
  /** Set this for a user that only sets the scene, so that the search injects no faults into its messages. */
  readonly isReliable?: boolean;
  /** The `log` of its client. */
  readonly log?: (entry) => void;
}

export class World {
  readonly scheduler: Scheduler;
  readonly checks: Checks;
  /** The lock servers, in the order of their names. */
  readonly servers: PawlServer[] = [];
  /** Set this if the scenario can leave a session to expire even without a fault. */
  mayAbandonSession = false;
  /** Further properties of each node's engine, such as `commitsAtOnce`. */
  engineHints = {};
  readonly #setup: (typeof SETUPS)[SetupName];
  readonly #store: Process;
  readonly #processes: Process[] = [];
  readonly #listeners: Listener[];
  readonly #engines: Engine[] = [];
  readonly #users: User[] = [];
  /** Each of these functions prepares one user, and returns its program. */
  readonly #preparations: (() => Promise<() => Promise<unknown>>)[] = [];
  readonly #finalChecks: { check(): void; afterMs: number }[] = [];
  #running = 0;

  constructor(scheduler: Scheduler, setup: SetupName) {
    this.scheduler = scheduler;
    this.#setup = SETUPS[setup];
    this.#store = scheduler.newProcess('the store');
    this.checks = new Checks(scheduler);
    this.#listeners = this.#setup.servers.map(
      (_, i) => new Listener(scheduler, this.#newProcess(`S${i + 1}`)),
    );
  }

  /** The earlier release that this user's client comes from, or `undefined` for the current source. */
  releaseOf(name: string): Release | undefined {
    return name === 'A' ? this.#setup.clientA : undefined;
  }

  /** Adds a process with a Pawl client. */
  user(name: string, options: UserOptions, program: (user: User) => Promise<unknown>): void {
    this.#add(name, options, program, async (process, listeners) => {
      const { connect } = await pawlOf(this.releaseOf(name));
      const settings = { clock: process.clock, defaults: { ttlMs: TTL_MS }, log: options.log ?? (() => {}) };
      const urls = listeners.map((listener) => urlOf(listener, process));
      const pawl = await connect(urls.length === 0 ? this.#newEngine(process) : urls, settings);
      const user = new User(this.scheduler, this.checks, process, pawl);
      this.#users.push(user);
      return user;
    });
  }

  /** Adds a process that uses the HTTP API. */
  httpUser(name: string, options: UserOptions, program: (user: HttpUser) => Promise<unknown>): void {
    const create = (process, listeners) => new HttpUser(this.scheduler, this.checks, process, listeners);
    this.#add(name, options, program, create);
  }

  /** Adds a process that takes no locks. */
  actor(name: string, options: UserOptions, program: (actor: Actor) => Promise<unknown>): void {
    this.#add(name, options, program, (process) => new Actor(this.scheduler, this.checks, process));
  }

  /** Adds a database or another service of the application, which actors can `read` and `write`. */
  service(name: string, options?: { timeoutMs: number }): Process {
    return this.scheduler.newProcess(name, options);
  }

  /** Adds a check that runs when all programs and faults have ended, or `afterMs` later. */
  atEnd(check: () => void, { afterMs = 0 } = {}): void {
    this.#finalChecks.push({ check, afterMs });
  }

  /** Runs the programs. Then it closes everything without further faults, and checks that nothing is left. @throws Violation */
  async play(): Promise<void> {
    const { scheduler, checks } = this;
    await this.#startServers();
    const programs = [];
    for (const prepare of this.#preparations) programs.push(await prepare());
    scheduler.isSettingUp = false;
    await this.#runAll(programs, 'L5: a call never ends');

    scheduler.isExploring = false;
    await scheduler.runUntil(() => !scheduler.hasActiveFaults && checks.isStoreIdle, 3 * TTL_MS, checks);
    for (const { check, afterMs } of this.#finalChecks) {
      if (afterMs > 0) await scheduler.runUntil(() => false, afterMs, checks);
      check();
    }
    await this.#runAll(
      this.#users.map((user) => () => user.pawl.close()),
      'C8: a client never closes',
    );
    await this.#expectEmptyStore();
    await this.#runAll(
      this.servers.map((server) => () => server.close()),
      'C8: a server never stops',
    );
    for (const engine of this.#engines) void engine.close();
    // A server of an earlier release can leave a harmless timer behind, and it is too late to fix that.
    const old = this.#listeners
      .filter((_, i) => this.#setup.servers[i] !== undefined)
      .map(({ process }) => process);
    const withTimer = () =>
      this.#processes.find((each) => each.clock.pendingTimers > 0 && !old.includes(each));
    if (!(await scheduler.runUntil(() => withTimer() === undefined, TTL_MS, checks)))
      throw new Violation(`C8: ${withTimer()?.name} still has a timer after it has closed`);
  }

  #add(name: string, { startMs = 0, isReliable }: UserOptions, program, createUser): void {
    const process = this.#newProcess(name, { isUser: true, isReliable });
    // The first user prefers S1, the second S2, and so on, so that their calls meet at the store.
    const first = this.#preparations.length % this.#listeners.length;
    const listeners = [...this.#listeners.slice(first), ...this.#listeners.slice(0, first)];
    this.#preparations.push(async () => {
      const user = await createUser(process, listeners);
      return () => sleep(process.clock, startMs).then(() => program(user));
    });
  }

  #newProcess(name: string, options = {}): Process {
    const process = this.scheduler.newProcess(name, options);
    this.#processes.push(process);
    return process;
  }

  #newEngine(process: Process): Engine {
    const inner = memoryEngine({ store: this.checks.store, clock: this.#store.clock });
    this.#engines.push(inner);
    return Object.assign(remoteEngine(this.scheduler, process, this.#store, inner), this.engineHints);
  }

  async #startServers(): Promise<void> {
    for (const [i, listener] of this.#listeners.entries()) {
      const { serve } = await pawlOf(this.#setup.servers[i]);
      const { process } = listener;
      const log = (entry) =>
        entry.level === 'error' && this.checks.fail(`C6: ${process.name} logs ${JSON.stringify(entry)}`);
      serveNextOn(listener);
      this.servers.push(
        await serve({ engine: this.#newEngine(process), clock: process.clock, port: 0, log }),
      );
    }
  }

  /** Runs these functions concurrently until they have ended. Any of Pawl's errors is a valid way to end. */
  async #runAll(functions: (() => Promise<unknown>)[], otherwise: string): Promise<void> {
    this.#running = functions.length;
    for (const run of functions)
      run()
        .catch(
          (error) => isPawlError(error) || this.checks.fail(`C5: a call throws ${error?.stack ?? error}`),
        )
        .finally(() => (this.#running -= 1));
    if (!(await this.scheduler.runUntil(() => this.#running === 0, HORIZON_MS, this.checks)))
      throw new Violation(otherwise);
  }

  async #expectEmptyStore(): Promise<void> {
    const { scheduler, checks } = this;
    const isEmpty = () => !scheduler.hasActiveFaults && !checks.hasRequests;
    // Only a running node removes the records of an expired session, and without a server, the last one has just closed.
    const mayHaveExpired =
      this.mayAbandonSession ||
      scheduler.history.hasLostMessages ||
      this.#processes.some((each) => each.wasPaused);
    if (this.servers.length === 0 && mayHaveExpired) return;
    if (!(await scheduler.runUntil(isEmpty, 5 * TTL_MS, checks)))
      throw new Violation(
        `S6: these records are left after all clients have closed:\n${checks.describeStore()}`,
      );
  }
}
