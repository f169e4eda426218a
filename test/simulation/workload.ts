import { HeldError, isPawlError } from '../../src/errors/index.ts';
import { Fence, StaleTokenError } from '../../src/fences/index.ts';
import type { Lease, LeaseSet } from '../../src/leases/lease.ts';
import { sleep } from '../../src/runtime/clock.ts';
import type { GrantSeen, SimulatedTime } from '../../src/testing/index.ts';
import type { Chance } from './chance.ts';
import type { StoreWatcher } from './invariants.ts';
import { DelayedLease } from './lock-delays.ts';
import { Observations, type ObservedAcquire } from './observations.ts';
import type { SimulatedProcess } from './process.ts';
import type { Granted, WatchedStore } from './stored-acquires.ts';
import { type Timeline, Violation } from './timeline.ts';

export const LOCKS = ['a', 'b', 'c', 'd', 'shared'] as const;
/** The highest limit that a call of the semaphore "permits" asks for. */
export const PERMITS = 3;
export const TTLS_MS = [1000, 2000, 3000] as const;
export const LOCK_DELAY_MS = 500;

/** A value behind a fence. */
class Resource {
  readonly fence: Fence;
  value = 0;
  readonly accepted: bigint[] = [];

  constructor(name: string) {
    this.fence = new Fence(name);
  }
}

export interface WorkloadOptions {
  readonly chance: Chance;
  readonly time: SimulatedTime;
  readonly store: WatchedStore;
  readonly watcher: StoreWatcher;
  readonly timeline: Timeline;
  /** Whether some calls set `maxWaiters`. Only some runs do, so that the others have long queues. */
  readonly limitsQueues?: boolean;
}

/**
 * Simulates what clients do, and records what they see: all kinds of acquires, work with the lease, and writes behind a fence.
 */
export class Workload {
  readonly grants: GrantSeen[] = [];
  readonly observations: Observations;
  readonly delayed: DelayedLease[] = [];
  readonly #options: WorkloadOptions;
  readonly #resources = new Map<string, Resource>();
  /** The processes of all clients that are still running. */
  readonly #running = new Map<string, SimulatedProcess>();
  #failure: unknown;
  #clients = 0;
  readonly #forgotten: { readonly lease: Lease; readonly seen: ObservedAcquire }[] = [];
  /** If this is true, clients always release their leases. */
  careful = false;
  /** If this is true, each client ends after its current work. */
  over = false;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.observations = new Observations(options.time, options.store);
  }

  /**
   * Starts clients in this process. They run until the workload is over or the process dies.
   *
   * @param step what they do again and again, instead of the usual acquires
   */
  start(process: SimulatedProcess, clients: number, step?: (client: string) => Promise<void>): void {
    for (let i = 0; i < clients; i += 1) {
      this.#clients += 1;
      const client = `${process.name}/${this.#clients}`;
      this.#running.set(client, process);
      this.#client(process, client, step)
        .catch((error) => {
          if (process.alive) this.#failure ??= error;
        })
        .finally(() => this.#running.delete(client));
    }
  }

  /** Releases the leases that clients forgot. Otherwise their process would renew them forever. */
  releaseForgotten(): void {
    for (const { lease, seen } of this.#forgotten.splice(0))
      seen.release(() => lease.release()).catch(() => {});
  }

  /** The clients that are still running in a live process. */
  get unfinished(): readonly string[] {
    return [...this.#running].filter(([, process]) => process.alive).map(([client]) => client);
  }

  /** Whether no client is running any more. Clients of dead processes do not count. */
  get idle(): boolean {
    return this.unfinished.length === 0;
  }

  /** @throws the first error that a client did not expect. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  get effects(): { resource: string; token: bigint }[] {
    return [...this.#resources].flatMap(([resource, { accepted }]) =>
      accepted.map((token) => ({ resource, token })),
    );
  }

  async #client(
    process: SimulatedProcess,
    client: string,
    step?: (client: string) => Promise<void>,
  ): Promise<void> {
    const { chance } = this.#options;
    while (!this.over) {
      try {
        const kind = chance.share();
        if (step !== undefined) await step(client);
        else if (kind < 0.6) await this.#exclusive(process, client);
        else if (kind < 0.75) await this.#shared(process, client);
        else if (kind < 0.88) await this.#permit(process, client);
        else await this.#several(process, client);
      } catch (error) {
        if (error instanceof Violation || !(isPawlError(error) || error instanceof StaleTokenError))
          throw error;
        this.#options.timeline.note(
          error.code === 'PAWL_QUEUE_FULL' ? 'queueFull' : 'error',
          `${client} ${error.code}`,
        );
      }
      await sleep(process.clock, chance.from(1, 300));
    }
  }

  #maxWaiters(): number | undefined {
    const { chance, limitsQueues } = this.#options;
    return limitsQueues ? chance.pick([undefined, 1, 2]) : undefined;
  }

  async #exclusive(process: SimulatedProcess, client: string): Promise<void> {
    const { chance, time, timeline } = this.#options;
    const lock = chance.pick(['a', 'b', 'c']);
    const abort = new AbortController();
    if (chance.happens(0.1)) process.clock.setTimer(chance.from(1, 800), () => abort.abort());
    const askedAtMs = time.nowMs;
    const settings = {
      ttlMs: chance.pick([1000, 3000]),
      waitMs: chance.pick([0, 200, 2000, undefined]),
      lockDelayMs: chance.happens(0.2) ? LOCK_DELAY_MS : 0,
      // For each lock, either all acquires use barging or none.
      barging: lock === 'c',
      signal: abort.signal,
      maxWaiters: this.#maxWaiters(),
    };
    const about = { waits: settings.waitMs !== 0, barging: settings.barging };
    const seen = this.observations.asked(client, [lock], about);
    const { owner } = seen;
    const acquiring = process.pawl.acquire(lock, { ...settings, owner }).catch((error) => {
      if (error instanceof HeldError) this.#expectClosed(client, lock, askedAtMs);
      throw error;
    });
    const lease = await seen.answered(acquiring, grantOf);
    timeline.note('granted', `${client} ${lock} token ${lease.token}`);
    const { ttlMs, lockDelayMs } = settings;
    const { asked } = owner;
    const delayed = new DelayedLease({ lease, asked, askedAtMs, ttlMs, lockDelayMs, process, time });
    if (lockDelayMs > 0) this.delayed.push(delayed);
    try {
      await this.#work(process, client, lock, lease, seen, askedAtMs, delayed);
    } catch (error) {
      // One failover can lose a grant, and the next one can bring it back. Then the fence may refuse a client that has the lock.
      // This client must release the lock. Otherwise its process renews the lease forever.
      if (error instanceof StaleTokenError && (lease.state === 'held' || lease.state === 'atRisk')) {
        delayed.givenBack();
        await seen.release(() => lease.release());
      }
      throw error;
    }
  }

  async #work(
    process: SimulatedProcess,
    client: string,
    lock: string,
    lease: Lease,
    seen: ObservedAcquire,
    askedAtMs: number,
    delayed: DelayedLease,
  ): Promise<void> {
    const { chance, time, timeline } = this.#options;
    const resource = this.#resource(lock);
    const grantedAtMs = time.nowMs;
    let heldUntilMs = grantedAtMs;
    /** Whether the store lost the grant before the client got the answer. */
    let cameTooLate = false;
    const checkLease = () => {
      if (this.#checkLease(client, lock, lease, seen, delayed.ttlMs)) heldUntilMs = time.nowMs;
      else if (time.nowMs === grantedAtMs) cameTooLate = true;
      delayed.held();
    };
    try {
      checkLease();
      this.#raise(resource, client, lock, lease);
      const before = resource.value;
      // Some clients work longer than a lease lasts without renewal, and check the lease after each step. Half of the clients
      // with a lock-delay do this, because the lock-delay must be renewed too.
      const isLong = chance.happens(delayed.lockDelayMs > 0 ? 0.5 : 0.1);
      for (let step = isLong ? chance.from(10, 40) : chance.from(0, 4); step > 0; step -= 1) {
        await sleep(process.clock, isLong ? 100 : chance.from(1, 400));
        // All other clients check the lease only half of the time. So they may work after their lease has ended.
        if (isLong || chance.happens(0.5)) checkLease();
      }
      this.#fenced('write', lock, lease, () =>
        resource.fence.write(lease, () => {
          if (resource.value !== before) {
            throw new Violation(`S8: ${client} wrote over ${resource.value}, which it had not read`);
          }
          resource.value = before + 1;
          resource.accepted.push(lease.token);
        }),
      );
      checkLease();
    } finally {
      // If a failover has lost the grant, it ended then. It does not count again if another failover brings it back.
      heldUntilMs = Math.min(heldUntilMs, seen.lostAtMs);
      if (process.alive && !cameTooLate && heldUntilMs >= grantedAtMs) {
        this.grants.push({ lock, token: lease.token, client, askedAtMs, grantedAtMs, heldUntilMs });
      }
    }
    delayed.givenBack();
    if (!this.careful && chance.happens(0.05)) {
      timeline.note('forgotten', `${client} ${lock}`);
      this.#forgotten.push({ lease, seen });
      return;
    }
    await seen.release(() => lease.release());
    timeline.note('released', `${client} ${lock} token ${lease.token}`);
  }

  async #shared(process: SimulatedProcess, client: string): Promise<void> {
    const { chance } = this.#options;
    const mode = chance.happens(0.8) ? 'shared' : 'exclusive';
    const seen = this.observations.asked(client, ['shared'], { mode, waits: true });
    const settings = { ttlMs: 2000, waitMs: 3000, mode, owner: seen.owner } as const;
    const lease = await seen.answered(process.pawl.acquire('shared', settings), grantOf);
    await sleep(process.clock, chance.from(1, 300));
    this.#checkLease(client, 'shared', lease, seen, settings.ttlMs);
    await seen.release(() => lease.release());
  }

  async #permit(process: SimulatedProcess, client: string): Promise<void> {
    const { chance } = this.#options;
    const permits = chance.from(1, PERMITS + 1);
    const seen = this.observations.asked(client, ['permits'], { permits, waits: true });
    const settings = { ttlMs: 2000, waitMs: 3000, maxWaiters: this.#maxWaiters(), owner: seen.owner };
    const lease = await seen.answered(process.pawl.semaphore('permits', permits).acquire(settings), grantOf);
    await sleep(process.clock, chance.from(1, 300));
    this.#checkLease(client, 'permits', lease, seen, settings.ttlMs);
    await seen.release(() => lease.release());
  }

  async #several(process: SimulatedProcess, client: string): Promise<void> {
    const { chance, timeline } = this.#options;
    const names = chance.happens(0.5) ? ['a', 'b'] : ['b', 'a', 'd'];
    const seen = this.observations.asked(client, names, { waits: true });
    const settings = { ttlMs: 2000, waitMs: 5000, maxWaiters: this.#maxWaiters(), owner: seen.owner };
    const leases = await seen.answered(process.pawl.acquireAll(names, settings), grantsOf);
    timeline.note('granted', `${client} ${names.join(' and ')}`);
    await sleep(process.clock, chance.from(1, 200));
    await seen.release(async () => {
      if (chance.happens(0.2)) await this.#releaseFirst(process, leases).catch(() => {});
      await leases.release();
    });
  }

  /** Releases only one of the locks that the client holds together. The protocol allows this. */
  async #releaseFirst(process: SimulatedProcess, { requestId, tokens }: LeaseSet): Promise<void> {
    const [first] = tokens;
    if (first === undefined) return;
    const [name, token] = first;
    const session = this.#options.store.sessionOf({ lock: name, token, slot: 0 }) ?? '';
    const grants = [{ name, token }];
    await process.node.ask({ method: 'release', session, request: requestId, grants, forget: true });
  }

  /** S7: the holder of a lock has the highest token, so the fence must not refuse it. */
  #raise(resource: Resource, client: string, lock: string, lease: Lease): void {
    try {
      this.#fenced('raise', lock, lease, () => resource.fence.raise(lease));
    } catch (error) {
      const { watcher, time } = this.#options;
      if (!watcher.holds(lock, lease.token, time.nowMs)) throw error;
      throw new Violation(
        `S7: ${client} was refused with token ${lease.token}, under which it holds "${lock}"`,
      );
    }
  }

  #fenced(kind: 'write' | 'raise', resource: string, { token }: Lease, act: () => void): void {
    try {
      act();
      this.observations.fenced(kind, resource, token, 'accepted');
    } catch (error) {
      if (error instanceof StaleTokenError) this.observations.fenced(kind, resource, token, 'refused');
      throw error;
    }
  }

  /** L1: a request must not be refused because of a holder whose session has ended. */
  #expectClosed(client: string, lock: string, askedAtMs: number): void {
    const { store, time } = this.#options;
    if (store.wasClosed(lock, askedAtMs, time.nowMs)) return;
    throw new Violation(`L1: ${client} was refused "${lock}", which no live session held or waited for`);
  }

  /**
   * C1, C4: while a client may believe that it holds the lock, it must hold it in the store too.
   *
   * @returns false if it does not hold the lock, but this is allowed, because the store lost writes after the client's last
   * renewal.
   */
  #checkLease(client: string, lock: string, lease: Lease, seen: ObservedAcquire, ttlMs: number): boolean {
    lease.assertHeld();
    const { watcher, store, time } = this.#options;
    if (watcher.holds(lock, lease.token, time.nowMs)) {
      seen.held();
      return true;
    }
    const { token, slot } = lease;
    if (store.excuses({ lock, token, slot }, seen.answeredAtMs, ttlMs, time.nowMs)) return false;
    throw new Violation(
      `C1: ${client} believes that it holds "${lock}" with token ${lease.token}, and does not`,
    );
  }

  #resource(name: string): Resource {
    let resource = this.#resources.get(name);
    if (resource === undefined) {
      resource = new Resource(name);
      this.#resources.set(name, resource);
    }
    return resource;
  }
}

function grantOf({ name, token, slot }: Lease): readonly Granted[] {
  return [{ lock: name, token, slot }];
}

function grantsOf({ tokens }: LeaseSet): readonly Granted[] {
  return [...tokens].map(([lock, token]) => ({ lock, token, slot: 0 }));
}
