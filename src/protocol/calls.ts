import { MAX_HOLDERS } from '../core/holders.ts';
import { nameProblem } from '../core/names.ts';
import type { EngineGuarantees } from '../engines/engine.ts';
import { LONGEST_PAGE, MOST_LOCKS } from './arguments.ts';
import * as k from './codecs.ts';
import { jobState, result, tick, time } from './jobs.ts';
import type { HolderState, LockState } from './lock-state.ts';
import { trouble } from './troubles.ts';

export const mode = k.oneOf('exclusive', 'shared');
const whole = k.integer(0);
/**
 * A tick is one scheduled time of a job. In the state of a lock, this is the last tick whose work is done. In a release, it is
 * the tick whose work the client has just done.
 */
export const doneTickMs = k.described('The tick of a scheduled job that is done.', k.optional(time));
/** Set if a tick is skipped because a later one is done: that later tick. */
export const laterTickMs = k.optional(time);
export const resetJobAnswer = k.object({
  previousTickMs: k.described('The last done tick before the reset, if there was one.', k.optional(time)),
});

export const grantFields = {
  name: k.text,
  mode,
  slot: whole,
  token: k.token,
  sequencer: k.described('The signed token, if the server signs grants.', k.optional(k.text)),
};
export const grant = k.named('Grant', k.object(grantFields));

const finishRequested = k.described('True if somebody has asked the holder to finish.', k.optional(k.flag));

export const holderFields = {
  token: k.token,
  slot: whole,
  mode,
  owner: k.labels,
  sinceMs: k.described(
    'When it was granted, in ms since 1970, by the clock of the server that granted it.',
    k.number,
  ),
  ttlMs: k.described('The lease expires this long after its last renewal, in ms.', k.number),
  lockDelay: k.described('It was lost, and may still write. The lock stays closed for a while.', k.flag),
  finishRequested,
};
export const holder: k.Codec<HolderState> = k.named('Holder', k.object(holderFields));

export const lockState: k.Codec<LockState> = k.named(
  'LockState',
  k.object({
    name: k.text,
    permits: k.nullable(whole),
    holders: k.list(holder),
    waiting: whole,
    waiters: k.described('The first in line.', k.list(k.object({ mode, owner: k.labels }))),
    lastBreak: k.nullable(
      k.object({ token: k.token, slot: whole, by: k.text, reason: k.text, atMs: k.number, owner: k.labels }),
    ),
    doneTickMs,
    job: k.optional(jobState),
  }),
);

export const guarantees: k.Codec<EngineGuarantees> = k.named(
  'Guarantees',
  k.object({
    engine: k.text,
    survives: k.text,
    expiryDecidedBy: k.text,
    tokensRestOn: k.text,
    wakeUp: k.text,
    durable: k.described('Whether commits are on stable storage before they are answered.', k.flag),
    mutualExclusion: k.oneOf('yes', 'clock-dependent'),
    needsFencing: k.oneOf(true),
    minTtlMs: k.described('The shortest TTL of a session.', k.integer(1)),
    sweepMs: k.described('Longest time until the end of a session is noticed, in ms.', k.number),
  }),
);

/**
 * An acquire that waits or holds locks, as the store knows it. If it holds several locks, `token` is the highest of their tokens.
 */
export const storedRequest = k.object({
  request: k.text,
  state: k.oneOf('waiting', 'held'),
  locks: k.list(k.text),
  token: k.optional(k.token),
  finishRequested,
});
export type StoredRequest = k.ValueOf<typeof storedRequest>;

/** What an acquire wants of one lock. With `permits`, the lock is a semaphore, which cannot be shared. */
export const lockType = {
  mode: k.optional(mode, 'exclusive'),
  permits: k.described('The size of a semaphore.', k.optional(k.nullable(k.integer(1, MAX_HOLDERS)), null)),
};
/** The options of an acquire that apply to all its locks. */
export const acquireOptions = {
  owner: k.optional(k.owner, {}),
  lockDelayMs: k.described(
    'How long the lock stays closed if this holder is lost.',
    k.optional(k.duration(), 0),
  ),
  barging: k.optional(k.flag, false),
};
export const askedLock = k.checked(
  k.object({ name: k.name, ...lockType, tick: k.optional(tick) }),
  'exclusive if it has permits',
  ({ mode, permits }) => permits === null || mode === 'exclusive',
);

function locks<T extends { readonly name: string }>(kind: k.Codec<T>): k.Codec<readonly T[]> {
  const isDistinct = (each: readonly T[]) =>
    each.length < 2 || new Set(each.map((lock) => lock.name)).size === each.length;
  return k.checked(k.list(kind, 1, MOST_LOCKS), 'a list of different locks', isDistinct);
}

export const id = { session: k.session, request: k.name };
export const prefix = k.checked(
  k.text,
  'the beginning of a name',
  (each) => each === '' || nameProblem(each) === undefined,
);
export const page = {
  prefix: k.described('The start of the names.', k.optional(prefix, '')),
  limit: k.described(
    'The number of entries in the answer; at most 100.',
    k.optional(k.integer(1), LONGEST_PAGE),
  ),
  after: k.described('`next` of the previous page.', k.optional(k.name)),
};
const grants = locks(k.object({ name: k.name, token: k.token }));
const forget = k.optional(k.flag, false);

function call<const F extends k.Fields, T>(params: F, answer: k.Codec<T>) {
  return { params: k.object(params), answer };
}

/**
 * Every call of a client, and its answer. If an answer is lost, the client may repeat the call: ids and tokens show that it is
 * the same call.
 */
export const CALLS = {
  /** Opens a session, and returns its id. This connection gets its events. */
  openSession: call({ ttlMs: k.duration(1) }, k.session),
  /**
   * Renews a session. The answer lists the session's acquires that hold locks or wait. The client compares this list with its
   * own. If the answer lacks an acquire of the client, the client has lost its locks. If the answer has an acquire that the
   * client does not know, the client cancels it.
   */
  keepAlive: call({ session: k.session }, k.object({ alive: k.flag, requests: k.list(storedRequest) })),
  /** Ends the session, and releases all its locks at once, without lock-delay. */
  closeSession: call({ session: k.session }, k.nothing),
  /** Acquires all of `locks`, or none. With `wait`, a request that cannot be granted joins the queue. */
  acquire: call(
    { ...id, locks: locks(askedLock), wait: k.optional(k.flag, false), ...acquireOptions },
    k.variants('kind', {
      granted: { grants: k.list(grant, 1) },
      queued: { ahead: whole },
      /**
       * The lock is not free, and the client did not want to wait (`wait: false`). `holders` is empty if there are only waiters,
       * or if the client may not read who holds the lock.
       */
      held: { name: k.text, holders: k.list(holder), waiting: whole },
      finished: { how: k.text },
      /** The scheduled job `name` has already run for this time (a tick), or for a later one. */
      tickDone: { name: k.text, laterTickMs },
      mismatch: {},
      sessionEnded: {},
      shape: { name: k.text, present: k.nullable(whole), asked: k.nullable(whole) },
      queueFull: { name: k.text, limit: whole },
    }),
  ),
  /**
   * Releases the locks of a request. `forget: true` means that the client will never repeat the acquire with this request id. So
   * the store can delete its record of the acquire.
   */
  release: call(
    { ...id, grants, forget, doneTickMs, result },
    k.variants('kind', { released: {}, alreadyReleased: {}, notHeld: {} }),
  ),
  /**
   * Takes a request out of the queue, or releases its locks if it was granted meanwhile. `orphaned: true` means that the client
   * did not know this request, and found it in the answer to a renewal. The server counts these cases. `unused: true` means that
   * the client gave up before it saw a grant. If the request has just been granted the tick of a job, that tick is open again.
   */
  cancel: call(
    {
      ...id,
      names: k.list(k.name, 1, MOST_LOCKS),
      orphaned: k.optional(k.flag, false),
      unused: k.optional(k.flag),
    },
    k.variants('kind', { cancelled: { was: k.oneOf('held', 'waiting', 'nothing', 'elsewhere') } }),
  ),
  /**
   * Moves the locks of a request to the session and request in `to`, for an export or a resume. `keepToken: true` is only for the
   * export of a lease by a client of protocol 1. Resuming the lease still raises the token.
   */
  transfer: call(
    { ...id, grants, to: k.object(id), owner: acquireOptions.owner, forget, keepToken: k.optional(k.flag) },
    k.variants('kind', { transferred: { grants: k.list(grant, 1) }, notHeld: {} }),
  ),
  /** Forces the release of a lock. `slot` is required if several holders have the same token. */
  breakHold: call(
    { name: k.name, token: k.token, slot: k.optional(whole), reason: k.name, by: k.name },
    k.variants('kind', { broken: { owner: k.labels }, notHeld: {} }),
  ),
  /**
   * Asks the present holders of a lock to finish, or only those with this `token` and `slot`. Without a token, a repeat may reach
   * the next holder. With `waiter`, it asks only the holders that are in the way of that waiting request.
   */
  requestFinish: call(
    { name: k.name, token: k.optional(k.token), slot: k.optional(whole), waiter: k.optional(k.object(id)) },
    k.object({ asked: k.list(k.object({ token: k.token, slot: whole })) }),
  ),
  /** Replaces the last done tick of a job. Unlike the other calls, a repeat has a second effect. */
  resetJob: call({ name: k.name, doneTickMs }, resetJobAnswer),
  /**
   * Notes that a write of this grant was refused. The dashboard shows it. If `highest`, the token of the fence, is given and the
   * grant is still held, the answer is `behind` if the store has not reached that token, and otherwise `held`.
   */
  noteRefusal: call(
    { name: k.name, token: k.token, slot: whole, highest: k.optional(k.token) },
    k.nullable(k.oneOf('behind', 'held')),
  ),
  /** Returns for each of these locks why an operator should look at it, the worst reason first. */
  troubles: call({ names: k.list(k.name, 1, LONGEST_PAGE) }, k.list(k.list(trouble))),
  /** Returns the state of a lock. */
  inspect: call({ name: k.name }, lockState),
  /**
   * Lists locks in use and scheduled jobs whose names start with `prefix`, sorted by encoded name. The list begins after the name
   * `after`. If `more` is true, there may be further names.
   */
  list: call(page, k.object({ locks: k.list(lockState), more: k.flag })),
  /** Lists the jobs that have a recorded run, like `list`. `next` is the `after` of the next page, or `null` on the last page. */
  jobs: call(page, k.object({ jobs: k.list(jobState), next: k.nullable(k.text) })),
  /** How many requests are before this request in the queue; `null` if this request does not wait. */
  position: call({ ...id, name: k.name }, k.nullable(whole)),
  // The calls from here on are about the connection, not about locks.
  /** Sends the access token, if the handshake had none. */
  authenticate: call({ token: k.text }, k.nothing),
  /** Checks that the server answers. */
  ping: call({}, k.nothing),
  /** The server sends the events of this session to this connection, until the client calls `unlisten` or the connection ends. */
  listen: call({ session: k.session }, k.nothing),
  /** Stops the events of a session. */
  unlisten: call({ session: k.session }, k.nothing),
};

type Calls = typeof CALLS;
export type Method = keyof Calls;
export type CallOf<M extends Method> = {
  [N in M]: { readonly method: N; readonly traceparent?: string | undefined } & k.ValueOf<Calls[N]['params']>;
}[M];
export type Call = CallOf<Method>;
export type AnswerOf<M extends Method> = { [N in M]: k.ValueOf<Calls[N]['answer']> }[M];

export type LockMethod = Exclude<Method, 'authenticate' | 'ping' | 'listen' | 'unlisten'>;
/** A call about sessions or locks, and not about the connection. */
export type LockCall = CallOf<LockMethod>;
