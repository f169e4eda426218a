import type { Owner } from '../../core/records.ts';
import {
  AcquireAbortedError,
  AcquireTimeoutError,
  InvalidArgumentError,
  isPawlError,
  type PawlError,
} from '../../errors/index.ts';
import type { Lease } from '../../leases/lease.ts';
import type { AcquireSettings } from '../../leases/options.ts';
import type { Ending } from '../../leases/run-work.ts';
import { loggable } from '../../objects/as-json.ts';
import type { LockState } from '../../protocol/service.ts';
import type { Clock } from '../../runtime/clock.ts';
import { warnOnce } from '../../runtime/warnings.ts';
import type { Token } from '../../tokens/token.ts';

/**
 * Options of `elect`. If `signal` aborts while the client waits, the wait ends. If `signal` aborts while the client leads, the
 * signal of its lease aborts too. `waitMs` limits each wait for the lead, and must be above 0.
 */
export type ElectSettings = Omit<AcquireSettings, 'mode' | 'requestId' | 'preemptAfterMs'>;

export interface Term<T> {
  readonly lease: Lease;
  /** Aborts the signal of the lease, so that the leader stops its work. This does not release the lease. */
  readonly stop: (reason: PawlError) => void;
  /** Runs the leader's work, then releases the lease. */
  readonly lead: () => Promise<Ending<T>>;
}

export interface Campaign<T> {
  readonly clock: Clock;
  acquire(settings: AcquireSettings): Promise<Term<T>>;
  /** Reports a failure after which the client tries again to become leader. */
  failed(error: unknown): void;
  /** Waits before the next attempt to become leader. The wait ends early if `signal` aborts. */
  pause(signal: AbortSignal | undefined): Promise<void>;
}

/** The current leader of an election. */
export interface Leader {
  /** The fencing token of the leader's lease. Each new leader has a higher token. */
  readonly token: Token;
  readonly owner: Owner;
}

/**
 * Waits until this client is the leader, then runs the leader's work. If the lease is lost or not renewed in time, the client
 * tries to become leader again.
 */
export async function elect<T>(campaign: Campaign<T>, settings: ElectSettings): Promise<Awaited<T>> {
  const { signal } = settings;
  const { preemptAfterMs }: AcquireSettings = settings;
  if (preemptAfterMs !== undefined)
    throw new InvalidArgumentError(
      'preemptAfterMs',
      'left out, or the candidates would depose each other for ever',
      preemptAfterMs,
    );
  warnOfIgnored(settings);
  for (;;) {
    const { lease, stop, lead } = await standForElection(campaign, settings);
    const onAbort = () => stop(abortOf(lease, signal));
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      // The signal may have aborted while the client waited to become leader.
      if (isAborted(signal)) {
        await lease.release().catch(leaveToBackground);
        throw abortOf(lease, signal);
      }
      const ending = await lead();
      if (ending.gives === 'value') return ending.value;
      if (ending.gives !== 'again') throw ending.error;
      if ('error' in ending) campaign.failed(ending.error);
    } finally {
      signal?.removeEventListener('abort', onAbort);
    }
    if (isAborted(signal)) throw abortOf(lease, signal);
  }
}

function isAborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true;
}

function abortOf({ name }: Lease, signal: AbortSignal | undefined): AcquireAbortedError {
  return new AcquireAbortedError(name, signal?.reason);
}

function warnOfIgnored({ mode = 'exclusive', requestId, waitMs }: AcquireSettings): void {
  const ignored = {
    mode: mode !== 'exclusive',
    requestId: requestId !== undefined,
    'waitMs: 0': waitMs === 0,
  };
  for (const [option, isSet] of Object.entries(ignored))
    if (isSet)
      warnOnce('PAWL_IGNORED_OPTION', `elect ignores ${option}, and waits to be the only leader. Remove it.`);
}

async function standForElection<T>(campaign: Campaign<T>, settings: ElectSettings): Promise<Term<T>> {
  // With a shared lock, there could be several leaders.
  const alone = { ...settings, mode: 'exclusive', requestId: undefined } as const;
  let waitMs = settings.waitMs || undefined;
  const untilMs = campaign.clock.monotonicMs() + (waitMs ?? Number.POSITIVE_INFINITY);
  for (;;) {
    try {
      return await campaign.acquire({ ...alone, waitMs });
    } catch (error) {
      const isOver = error instanceof AcquireTimeoutError || campaign.clock.monotonicMs() >= untilMs;
      if (isOver || !isPassing(error)) throw error;
      campaign.failed(error);
      await campaign.pause(settings.signal);
      waitMs &&= Math.max(1, Math.ceil(untilMs - campaign.clock.monotonicMs()));
    }
  }
}

/** Whether the client should try again to become leader after this error. */
function isPassing(error: unknown): boolean {
  if (!isPawlError(error)) return false;
  return error.retryable || error.code === 'PAWL_REQUEST_FINISHED' || error.code === 'PAWL_SERVER_FAULT';
}

function leaveToBackground(): void {}

export async function* observe(states: AsyncIterable<LockState>): AsyncGenerator<Leader | null, void, void> {
  let last: Token | null | undefined;
  for await (const { holders } of states) {
    const holder = holders.find((each) => !each.lockDelay);
    const token = holder?.token ?? null;
    if (token === last) continue;
    last = token;
    yield holder === undefined ? null : loggable({ token: holder.token, owner: holder.owner });
  }
}
