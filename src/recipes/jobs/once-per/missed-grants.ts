import { isDeepStrictEqual } from 'node:util';
import type { AskedLock } from '../../../core/commands.ts';
import type { StartedRun } from '../../../core/jobs/job.ts';
import { tickRefusal } from '../../../core/jobs/ticks.ts';
import type { Owner } from '../../../core/records.ts';
import {
  ClosedError,
  EngineUnavailableError,
  type OutcomeUnknownError,
  SessionEndedError,
  TickDoneError,
} from '../../../errors/index.ts';
import { messageOf } from '../../../errors/message-of.ts';
import { outcomeUnknown } from '../../../errors/outcome-unknown.ts';
import type { Locks } from '../../../leases/locks.ts';
import type { AbandonedRequest, CheckedSettings } from '../../../leases/options.ts';
import { responseOf } from '../../../leases/retries.ts';
import { TRACEPARENT } from '../../../protocol/tracer.ts';
import { within } from '../../../runtime/clock.ts';
import { ReceivedGrants } from './received-grants.ts';

/** How long the check may take if the call's time was already over, which happens when its process was paused. */
const OVERDUE_CHECK_MS = 5000;

/**
 * Finds out whether a call of `oncePer` has used up its own tick without running it (J2).
 *
 * Without `takeOver`, the grant itself marks a tick as done. If a request misses its grant and its session expires, the next
 * request is told that the tick is done, although nobody has run the job. But another instance may just as well have taken the
 * tick, and then "done" is right. The job's record tells the two apart, because a run has the owner labels of its request.
 */
export class MissedGrants {
  readonly #locks: Locks;
  readonly #lock: AskedLock;
  readonly #settings: CheckedSettings;
  readonly #calledAtMs: number;
  readonly #abandoned: AbandonedRequest[] = [];

  constructor(locks: Locks, lock: AskedLock, settings: CheckedSettings) {
    this.#locks = locks;
    this.#lock = lock;
    this.#settings = settings;
    this.#calledAtMs = locks.clock.wallMs();
  }

  add(request: AbandonedRequest): void {
    if (!request.mayHaveTick()) return;
    this.#abandoned.push(request);
    // Nothing else cancels the request of an expired session, but the store may still have it, and then the tick can be saved.
    // If this fails, `isTickOpen` tries again.
    if (request.error instanceof SessionEndedError) request.cancel().catch(() => {});
  }

  /** The error of the call's last attempt only speaks for that attempt. It mustn't claim that the call has changed nothing (C5). */
  async withDoubt(error: unknown): Promise<unknown> {
    if (error instanceof ClosedError) return (await this.#areRemoved()) ? error : this.#closedError(error);
    const isDefinite = error instanceof EngineUnavailableError && error.outcome === 'definite';
    if (!isDefinite || this.#requests.length === 0) return error;
    const message = `${error.message} An earlier attempt of this call may have used up the job's tick, so check its last run with "pawl jobs".`;
    return new EngineUnavailableError(message, 'indefinite', { cause: error });
  }

  /**
   * Call this when the store says that the tick is done. It only contacts the store if the call may have missed a grant.
   *
   * @param untilMs when the call has to end, on the monotonic clock
   * @returns true if the tick is open again, and false if it really is done
   * @throws OutcomeUnknownError if the tick is lost, or if the store doesn't say in time whether it is; TickDoneError
   *   if a later tick has replaced the job's record, which then says nothing about this one
   */
  async isTickOpen(done: TickDoneError, untilMs: number): Promise<boolean> {
    if (this.#requests.length === 0) return false;
    const { clock } = this.#locks;
    const leftMs = untilMs - clock.monotonicMs();
    const limitMs = leftMs > 0 ? leftMs : OVERDUE_CHECK_MS;
    const found = await within(clock, limitMs, this.#check(done), this.#settings.signal).catch((error) => {
      throw this.#lostTickError(` Pawl could not read the job's record to find out (${messageOf(error)}).`);
    });
    if (found === undefined)
      throw this.#lostTickError(" Pawl could not read the job's record in time to find out.");
    if (found.value === 'lost') throw this.#lostTickError();
    if (found.value instanceof TickDoneError) throw found.value;
    return found.value === 'open';
  }

  /** The call's failed requests that may have had the grant. */
  get #requests(): AbandonedRequest[] {
    return this.#abandoned.filter((request) => request.mayHaveTick());
  }

  /** A client that is closing can't repeat a cancel for long, so a grant whose cancel isn't confirmed may keep the tick. */
  async #areRemoved(): Promise<boolean> {
    return (await Promise.all(this.#requests.map(({ isRemoved }) => isRemoved()))).every(Boolean);
  }

  async #check(done: TickDoneError): Promise<'open' | 'done' | 'lost' | TickDoneError> {
    const { name, tick } = this.#lock;
    for (let survivorStartMs: number | undefined; ;) {
      const { job, doneTickMs } = await this.#locks.inspect(name);
      const { running = null, lastRun = null } = job ?? {};
      if (lastRun?.outcome === 'lost' && this.#mayBeOwn(lastRun)) return 'lost';
      const rejection = tick && tickRefusal({ tickMs: doneTickMs }, tick);
      if (rejection === undefined) return 'open';
      // Another call can have the same labels, for example in this process. Only its run survives the cancel of our requests.
      if (running === null || !this.#mayBeOwn(running) || running.startMs === survivorStartMs) {
        // A later tick can also finish between the store's "done" and this read.
        const laterTickMs =
          done.laterTickMs ?? (rejection.kind === 'tickDone' ? rejection.laterTickMs : undefined);
        if (laterTickMs === undefined || lastRun?.tickMs === tick?.atMs) return 'done';
        return (await this.#hasLostLease()) ? 'lost' : new TickDoneError(name, laterTickMs);
      }
      survivorStartMs = running.startMs;
      await Promise.all(this.#requests.map(({ cancel }) => responseOf(this.#locks.clock, cancel)));
    }
  }

  #mayBeOwn({ tickMs, owner }: StartedRun): boolean {
    return tickMs === this.#lock.tick?.atMs && isSameOwner(owner, this.#settings.owner);
  }

  /** After a later tick, the job's record says nothing about ours. But the store also lists the lock's recently lost leases. */
  async #hasLostLease(): Promise<boolean> {
    const incidents = await this.#locks.incidents(this.#lock.name);
    const received = ReceivedGrants.of(this.#locks);
    return incidents.some(
      (each) =>
        each.kind === 'lost' &&
        each.atMs >= this.#calledAtMs &&
        !received.has(this.#lock.name, each.token) &&
        isSameOwner(each.owner, this.#settings.owner),
    );
  }

  #closedError(cause: ClosedError): OutcomeUnknownError {
    return outcomeUnknown(
      `the acquire of the job "${this.#lock.name}"`,
      'The client was closed, and the store has not confirmed that this call is canceled, so the call may use up its tick without running the job. Check its last run with "pawl jobs".',
      { cause },
    );
  }

  #lostTickError(detail = ''): OutcomeUnknownError {
    return outcomeUnknown(
      `the acquire of the job "${this.#lock.name}"`,
      `This tick counts as done, but the job may not have run on any instance.${detail} Check its last run with "pawl jobs".`,
      { cause: this.#requests.at(-1)?.error },
    );
  }
}

/** A tracer adds a different `traceparent` label to each acquire, so that label says nothing about who the owner is. */
function isSameOwner(stored: Owner, own: Owner): boolean {
  return isDeepStrictEqual({ ...stored, [TRACEPARENT]: '' }, { ...own, [TRACEPARENT]: '' });
}
