import type { Mode } from '../../core/records.ts';
import { describe } from '../../errors/describe.ts';
import { InvalidArgumentError } from '../../errors/index.ts';
import { isToken, type Token } from '../../tokens/token.ts';

/**
 * When an operation was called and when it returned, in ms. All clients must use the same clock. The operation took effect at
 * some moment between the two times.
 */
export interface OperationTimes {
  /** The client's name, for messages. */
  readonly client: string;
  /** The time just before the call. */
  readonly calledAtMs: number;
  /**
   * The time just after the response arrived.
   *
   * If the outcome is unknown, use the time after which the operation can't happen anymore, or `Infinity`. Such an operation may
   * also never have happened.
   */
  readonly returnedAtMs: number;
}

/**
 * An attempt to acquire a lock, or one slot of a semaphore.
 *
 * An acquire that failed with an error may still be waiting in the queue, or may get the lock later (S6). Record it with the
 * reply `unknown`, and set `returnedAtMs` to the time after which it can have no further effect. If you are certain that it never
 * joined the queue and left nothing behind, don't record it.
 */
export interface AcquireOperation extends OperationTimes {
  readonly kind: 'acquire';
  readonly lock: string;
  readonly session: string;
  /** Default: exclusive. */
  readonly mode?: Mode;
  /** The limit that this acquire of a semaphore counts against. Other acquires may have another. Not set for a lock. */
  readonly permits?: number;
  /** The slot of the semaphore that was granted. Not set for a lock. */
  readonly slot?: number;
  /**
   * Whether the request waits in the queue if it can't be granted immediately. Otherwise, it is refused right away.
   * Default: false.
   */
  readonly waits?: boolean;
  /**
   * Whether the request asks for several locks at once (all or none), in which case it may wait even though this lock is free.
   */
  readonly several?: boolean;
  /** Whether the request uses barging, which lets it overtake other barging requests. */
  readonly barging?: boolean;
  /**
   * The granted token, `refused` or `unknown`.
   *
   * A request that doesn't wait is refused if another client holds the lock or is waiting for it. A request that waits is refused
   * when it times out, which requires that there was a moment when it couldn't be granted.
   *
   * If a request for several locks is refused, record the refusal only for the lock that the error names.
   */
  readonly reply: Token | 'refused' | 'unknown';
  /**
   * For a request that waited and was refused, the time until which it may still have an effect. It may still be in the queue, or
   * it may have been granted the lock at the last moment and have to release it again (S6).
   *
   * Use `Infinity` if you don't know the time. Default: the request has no effect after `returnedAtMs`.
   */
  readonly leftAtMs?: number;
}

/** A release. If the client repeated the call, record all attempts as one operation. */
export interface ReleaseOperation extends OperationTimes {
  readonly kind: 'release';
  readonly lock: string;
  readonly session: string;
  /** The token that is being released, or `unknown` if the outcome of the acquire is unknown. */
  readonly token: Token | 'unknown';
  /** The slot of the semaphore that is released. Set it, because two slots can have equal tokens. Default: any slot. */
  readonly slot?: number;
  /** The server's response. `notHeld` means that the session doesn't hold the lock with this token. */
  readonly reply: 'released' | 'notHeld' | 'unknown';
}

/**
 * The end of a session, which is permanent.
 *
 * No client calls this operation. Instead, the engine ends a session at some point after its last renewal. The session's locks
 * become free later still, because they have to be cleaned up and may have a lock-delay. Altogether, this takes at most the TTL,
 * plus the lock-delay, plus the time that the engine needs to notice.
 *
 * If `returnedAtMs` is `Infinity`, the session may not have ended at all.
 */
export interface EndOperation extends OperationTimes {
  readonly kind: 'end';
  readonly session: string;
}

/** A write to a resource with a fence, or a `raise` of the fence. A `raise` shows a token to the fence without a write. */
export interface FencedOperation extends OperationTimes {
  readonly kind: 'write' | 'raise';
  readonly resource: string;
  readonly token: Token;
  /** The fence's response. `refused` means that it had already accepted a higher token. */
  readonly reply: 'accepted' | 'refused' | 'unknown';
}

/** An operation on a lock, in a history. */
export type LockOperation = AcquireOperation | ReleaseOperation | EndOperation;
/** An operation on a lock or a fenced resource, in a history. */
export type Operation = LockOperation | FencedOperation;

/** Whether the operation happened for certain. */
export function isCertain(operation: Operation): boolean {
  return operation.kind === 'end' ? operation.returnedAtMs !== Infinity : operation.reply !== 'unknown';
}

/** @throws InvalidArgumentError if a field of the operation has an invalid value. */
export function checkOperation(operation: Operation): void {
  const { kind, calledAtMs, returnedAtMs } = operation;
  checkTimes(kind, calledAtMs, returnedAtMs);
  if (returnedAtMs === Infinity && kind !== 'end' && isCertain(operation)) {
    throw new InvalidArgumentError('returnedAtMs', `the time of the reply to the ${kind}`, returnedAtMs);
  }
  if (kind === 'acquire') checkAcquire(operation);
  else if (kind === 'release') {
    checkReply(operation.reply, ['released', 'notHeld', 'unknown']);
    checkToken(operation.token, true);
    checkSlot(operation.slot);
  } else if (kind !== 'end') {
    checkReply(operation.reply, ['accepted', 'refused', 'unknown']);
    checkToken(operation.token, false);
  }
}

function checkTimes(kind: string, calledAtMs: number, returnedAtMs: number): void {
  if (!['acquire', 'release', 'end', 'write', 'raise'].includes(kind)) {
    throw new InvalidArgumentError('kind', '"acquire", "release", "end", "write" or "raise"', kind);
  }
  if (!Number.isFinite(calledAtMs))
    throw new InvalidArgumentError('calledAtMs', 'a finite number', calledAtMs);
  if (!(returnedAtMs >= calledAtMs)) {
    throw new InvalidArgumentError('returnedAtMs', `no earlier than calledAtMs, ${calledAtMs}`, returnedAtMs);
  }
}

function checkAcquire({
  reply,
  mode = 'exclusive',
  permits,
  slot,
  returnedAtMs,
  leftAtMs = returnedAtMs,
}: AcquireOperation): void {
  if (!(leftAtMs >= returnedAtMs)) {
    throw new InvalidArgumentError('leftAtMs', `no earlier than returnedAtMs, ${returnedAtMs}`, leftAtMs);
  }
  checkReply(reply, ['refused', 'unknown'], true);
  if (mode !== 'exclusive' && (mode !== 'shared' || permits !== undefined)) {
    const expected = permits === undefined ? '"exclusive" or "shared"' : '"exclusive" for a semaphore';
    throw new InvalidArgumentError('mode', expected, mode);
  }
  if (permits !== undefined && !(Number.isSafeInteger(permits) && permits >= 1)) {
    throw new InvalidArgumentError('permits', 'a whole number, at least 1', permits);
  }
  checkSlot(slot);
  if (permits !== undefined && slot === undefined && typeof reply === 'bigint') {
    throw new InvalidArgumentError('slot', 'the slot of the semaphore that was granted', slot);
  }
}

function checkSlot(slot: unknown): void {
  if (slot === undefined || (Number.isSafeInteger(slot) && (slot as number) >= 0)) return;
  throw new InvalidArgumentError('slot', 'a whole number, at least 0', slot);
}

function checkReply(reply: unknown, words: readonly string[], orToken = false): void {
  if (words.includes(reply as string) || (orToken && isToken(reply))) return;
  const expected = words.map((word) => `"${word}"`).join(', ');
  throw new InvalidArgumentError('reply', `one of ${expected}${orToken ? ' or a token' : ''}`, reply);
}

function checkToken(token: unknown, orUnknown: boolean): void {
  if (isToken(token) || (orUnknown && token === 'unknown')) return;
  throw new InvalidArgumentError('token', `a token${orUnknown ? ' or "unknown"' : ''}`, token);
}

/** Describes one operation in words, for messages. */
export function describeOperation(operation: Operation): string {
  const { client, calledAtMs, returnedAtMs } = operation;
  const until = returnedAtMs === Infinity ? 'open' : `${returnedAtMs.toFixed(1)} ms`;
  return `${client} ${describeCall(operation)} (${calledAtMs.toFixed(1)} ms to ${until})`;
}

function describeCall(operation: Operation): string {
  switch (operation.kind) {
    case 'acquire':
      return describeAcquire(operation);
    case 'release':
      return `release of ${operation.token}${ofSlot(operation)} → ${operation.reply}`;
    case 'end':
      return `end of session ${describe(operation.session)}`;
    default:
      return `${operation.kind} with ${operation.token} → ${operation.reply}`;
  }
}

function describeAcquire(operation: AcquireOperation): string {
  const { reply, mode, waits } = operation;
  const asked = mode === 'shared' ? 'shared acquire' : 'acquire';
  if (typeof reply === 'bigint') return `${asked} → token ${reply}${ofSlot(operation)}`;
  return `${asked} → ${reply === 'refused' && waits ? 'timed out' : reply}`;
}

function ofSlot({ slot }: { readonly slot?: number }): string {
  return slot === undefined ? '' : ` of slot ${slot}`;
}
