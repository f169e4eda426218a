import { randomInt } from 'node:crypto';
import { isPawlError, LeaseLostError } from '../../errors/index.ts';
import type { Lease } from '../../leases/lease.ts';
import type { LockRequest } from '../../leases/request.ts';
import { OVERTIME_MS } from '../../leases/retries.ts';
import type { Ending } from '../../leases/run-work.ts';
import { isError, withResolvers } from '../../runtime/builtins.ts';
import { type Clock, pause, within } from '../../runtime/clock.ts';

/** The first pause before a shard's work starts again, in ms. It doubles, and a random part of up to a quarter is added. */
const FIRST_REST_MS = 1000;
/** The longest such pause, in ms. After a work that has run for this long, the pauses begin anew. */
const LONGEST_REST_MS = 60_000;

export interface RunContext {
  readonly clock: Clock;
  readonly finishMs: number;
  /** Asks for the lock of a shard, without waiting. */
  acquire(shard: string): Promise<LockRequest>;
  /** Runs `work` under the lease, and releases it. */
  run(request: LockRequest, work: (lease: Lease) => Promise<void>): Promise<Ending<Promise<void>>>;
  work(lease: Lease, shard: string): unknown;
  report(error: unknown, shard: string): void;
}

interface Run {
  readonly stop: AbortController;
  /** Set while the work runs. */
  request: LockRequest | undefined;
}

/** The shards of one replica: it takes them, runs their work again after a failure, and gives them up. */
export class ShardRuns {
  readonly #context: RunContext;
  /** What counts as this replica's share, the oldest first. A shard that rests between two runs counts, although its lock is free. */
  readonly #kept = new Map<string, Run>();
  /** These, and the shards that were given up but are still finishing. */
  readonly #busy = new Map<string, Promise<void>>();

  constructor(context: RunContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#kept.size;
  }

  isBusy(shard: string): boolean {
    return this.#busy.has(shard);
  }

  /** Tries to get a shard. Resolves when that has an answer. @throws an error of the store that concerns all shards */
  take(shard: string): Promise<void> {
    const run: Run = { stop: new AbortController(), request: undefined };
    const answered = withResolvers<void>();
    this.#kept.set(shard, run);
    const ended = this.#keep(shard, run, answered.resolve)
      .catch(answered.reject)
      .finally(() => {
        this.#kept.delete(shard);
        this.#busy.delete(shard);
        answered.resolve();
      });
    this.#busy.set(shard, ended);
    return answered.promise;
  }

  /** Gives up the shards that rest, and then those that this replica has had for the shortest time. */
  shed(count: number): void {
    const newest = [...this.#kept].reverse();
    newest.sort(([, a], [, b]) => Number(a.request !== undefined) - Number(b.request !== undefined));
    for (const [shard, run] of newest.slice(0, count)) this.#giveUp(shard, run);
  }

  keepOnly(shards: ReadonlySet<string>): void {
    for (const [shard, run] of this.#kept) if (!shards.has(shard)) this.#giveUp(shard, run);
  }

  /** Gives up all shards. Resolves when each work has ended or was cut off. */
  async end(): Promise<void> {
    this.keepOnly(new Set());
    await Promise.all(this.#busy.values());
  }

  #giveUp(shard: string, { stop, request }: Run): void {
    this.#kept.delete(shard);
    stop.abort(GIVEN_UP);
    request?.askToFinish();
  }

  async #keep(shard: string, run: Run, onAnswer: () => void): Promise<void> {
    const { clock } = this.#context;
    const { signal } = run.stop;
    for (let restMs = FIRST_REST_MS; !signal.aborted; restMs = Math.min(2 * restMs, LONGEST_REST_MS)) {
      const request = await this.#acquire(shard);
      onAnswer();
      if (request === 'held') return;
      if (request !== 'refused') {
        const startMs = clock.monotonicMs();
        await this.#work(shard, run, request);
        if (request.standing === 'lost' || request.standing === 'closed') return;
        if (clock.monotonicMs() - startMs >= LONGEST_REST_MS) restMs = FIRST_REST_MS;
      }
      await pause(clock, restMs + randomInt(Math.ceil(restMs / 4)), signal);
    }
  }

  async #acquire(shard: string): Promise<LockRequest | 'held' | 'refused'> {
    try {
      return await this.#context.acquire(shard);
    } catch (error) {
      if (isPawlError(error) && error.code === 'PAWL_HELD') return 'held';
      if (isPawlError(error) && (error.retryable || error.code === 'PAWL_CLOSED')) throw error;
      this.#context.report(error, shard);
      return 'refused';
    }
  }

  async #work(shard: string, run: Run, request: LockRequest): Promise<void> {
    const { clock, finishMs, work, report } = this.#context;
    const asked = withResolvers<undefined>();
    let isWorking = false;
    const running = this.#context.run(request, async (lease) => {
      if (run.stop.signal.aborted || lease.signal.aborted || lease.finishRequested.aborted) return;
      // A transaction can be rolled back at the limit only if the lease had limits when it began.
      request.limitHold(finishMs).cancel();
      const onAsked = () => {
        if (request.isHeld) request.limitHold(finishMs);
        asked.resolve(undefined);
      };
      lease.finishRequested.addEventListener('abort', onAsked);
      // So the work needs to watch only one signal.
      lease.signal.addEventListener('abort', () => request.askToFinish());
      run.request = request;
      isWorking = true;
      try {
        await work(lease, shard);
      } catch (error) {
        if (!isAbort(error, lease)) report(error, shard);
      } finally {
        isWorking = false;
        lease.finishRequested.removeEventListener('abort', onAsked);
      }
    });
    await Promise.race([running, asked.promise]);
    // A lease that is lost cannot be cut off, but its work may hang all the same.
    await within(clock, finishMs + OVERTIME_MS, running);
    run.request = undefined;
    if (!isWorking) return;
    const { name, token } = request.first;
    const reason = `its work has not ended within finishMs (${finishMs} ms). End it when lease.finishRequested aborts`;
    report(new LeaseLostError(name, token, reason), shard);
  }
}

/** The default reason of a signal would be an error with a stack, for each shard. */
const GIVEN_UP = 'given up';

/** Whether a work has only passed on that it was told to stop. */
function isAbort(error: unknown, { finishRequested, signal }: Lease): boolean {
  if (!finishRequested.aborted) return false;
  return (
    error === finishRequested.reason ||
    error === signal.reason ||
    (isError(error) && error.name === 'AbortError')
  );
}
