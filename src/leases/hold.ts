import { NotHeldError, type PawlError } from '../errors/index.ts';
import { type Resolvers, withResolvers } from '../runtime/builtins.ts';
import type { Clock } from '../runtime/clock.ts';
import { type Failure, HeldStream, UNREAD_MS } from './held-stream.ts';
import { type HoldLimits, OF_THE_LEASE } from './hold-limit.ts';
import { type Turn, Turns } from './turns.ts';

/** What all holds of one client share. `Scopes` documents the members. */
export interface Holds {
  readonly isDraining: boolean;
  current(request: HeldRequest): Hold | undefined;
  countWorks(change: 1 | -1): void;
}

/** What a hold needs of its lease. `LockRequest` documents the members. */
export interface HeldRequest {
  readonly context: { readonly clock: Clock; readonly holds: Holds };
  readonly first: { readonly name: string };
  readonly ended: Promise<void>;
  readonly finishRequested: AbortSignal;
  readonly limits: HoldLimits;
  assertHeld(): void;
  askToFinish(): void;
  abortSignal(reason: PawlError): void;
  dropLimit(key: object): void;
}

interface StreamOwner {
  readonly hold: Hold;
  /** The stream goes on without a turn. That is for good, because the next call may be the one that reads or feeds it. */
  giveUpTurn(): void;
}

/**
 * One call's use of a lease: its work, and the promises, streams and nested calls that outlast the work. The lease is released
 * when its outermost hold, the root, is over. The holds that are nested in one hold take turns (H1).
 */
export class Hold {
  /** Of the root: releases the lease. Set if the call has returned before the hold is over. A stream's reader gets its error. */
  afterLast: ((failure: Failure) => Promise<void>) | undefined;
  /** Frees the caller of the work, when a limit is over. */
  onCutOff: (() => void) | undefined;
  onOver: (() => void) | undefined;
  /** Runs code as a part of the work. */
  inside: <T>(run: () => T) => T = directly;
  readonly #request: HeldRequest;
  readonly #outer: Hold | undefined;
  readonly #root: Hold;
  #isWorking = false;
  #isCalled = false;
  #isOver = false;
  #promises = 0;
  #ownStreams = 0;
  #nested: Set<Hold> | undefined;
  /** How many nested calls have not returned, and who waits for them. */
  #calls = 0;
  #callsReturned: Resolvers<void> | undefined;
  /** How many parts of this hold need its turn: all but the streams that gave it up. */
  #awake = 0;
  #turn: Turn | undefined;
  #turns: Turns | undefined;
  /** Set if this nested call, or one around it, has failed. Its streams have then probably reached nobody. */
  #thrown: Failure;
  // Only the root uses these. They concern all holds of the lease.
  #works = 0;
  #streams: Map<HeldStream, StreamOwner> | undefined;
  #failure: Failure;
  #rejection: Failure;
  #hasStoppedStream = false;

  constructor(request: HeldRequest, outer?: Hold) {
    this.#request = request;
    this.#outer = outer;
    this.#root = outer === undefined ? this : outer.#root;
  }

  /** Whether it shares the lease of a surrounding call. */
  get isNested(): boolean {
    return this.#outer !== undefined;
  }

  /** Whether the work or one of its promises runs. Its code must not wait for the lock then, because the lock waits for it. */
  get isRunning(): boolean {
    return this.#isWorking || this.#promises > 0;
  }

  /** Whether code that the work has started may share the lease. */
  get isShared(): boolean {
    return this.isRunning || this.#ownStreams > 0;
  }

  /** Whether anything keeps this hold open besides its call. */
  get isProlonged(): boolean {
    return !this.#isOver && this.#promises + this.#ownStreams + (this.#nested?.size ?? 0) > 0;
  }

  /** Of the root: whether a promise of any hold is pending. Ask after the work has ended. */
  get hasPromises(): boolean {
    return this.#works > Number(this.#isCalled);
  }

  /** Of the root: the first promise of any hold that has rejected. */
  get rejection(): Failure {
    return this.#rejection;
  }

  /** Begins the call. @returns resolves when it may run its work; `undefined` if it may now */
  enter(waitMs = Number.POSITIVE_INFINITY): Promise<void> | undefined {
    const outer = this.#outer;
    this.#isCalled = true;
    this.#root.#countWorks(1);
    if (outer !== undefined) {
      outer.#calls += 1;
      outer.#nested ??= new Set();
      outer.#nested.add(this);
    }
    const streams = this.#root.#streams;
    if (streams === undefined) return this.#wake();
    // Such a call would give up before a body counts as unread.
    if (waitMs <= UNREAD_MS)
      for (const [stream, { hold, giveUpTurn }] of streams)
        if (!stream.wasRead && !hold.#isCalled && !this.#isWithin(hold)) giveUpTurn();
    const before = this.#wake();
    for (const stream of streams.keys()) stream.watch();
    return before;
  }

  beginWork(): void {
    this.#isWorking = true;
  }

  /** @returns resolves when the nested calls have returned, which the work need not await; `undefined` if there are none */
  endWork(): Promise<void> | undefined {
    this.#isWorking = false;
    if (this.#calls === 0) return undefined;
    this.#callsReturned = withResolvers();
    return this.#callsReturned.promise;
  }

  /** Ends the call. @param failure set if its caller gets no value */
  leave(failure?: Failure): void {
    const outer = this.#outer;
    this.#isCalled = false;
    if (outer !== undefined && --outer.#calls === 0) outer.#callsReturned?.resolve();
    for (const [stream, { hold }] of this.#root.#streams ?? []) {
      if (!hold.#isWithin(this)) continue;
      hold.#thrown ??= failure;
      if (failure !== undefined && outer === undefined) stream.abort(failure.error);
      else stream.watch(true);
    }
    this.#endPart();
  }

  /** Keeps the hold open until the promise has settled. */
  keepFor(promise: Promise<unknown>): void {
    this.#promises += 1;
    this.#root.#countWorks(1);
    void this.#wake();
    const settled = (failure: Failure) => {
      this.#promises -= 1;
      this.#root.#failure ??= failure;
      this.#root.#rejection ??= failure;
      this.#endPart();
    };
    promise.then(
      () => settled(undefined),
      (error) => settled({ error }),
    );
  }

  /** Keeps the hold open until the source has ended. @returns the stream to read in its place */
  keepWhileRead(source: ReadableStream): ReadableStream {
    const [request, root] = [this.#request, this.#root];
    const { clock, holds } = request.context;
    const isAsked = () => !root.#isCalled && request.finishRequested.aborted;
    // A slow download also pauses for seconds, and a drain must not end it (C8).
    const mustEnd = (): boolean =>
      stream.isUnread &&
      (stream.wasRead ? isAsked() && !holds.isDraining : isAsked() || this.#thrown !== undefined);
    const isInTheWay = () => isAwake && !this.#isCalled && this.#hasWaiters;
    // The reader may be a sibling that has the turn, or the stream of an inner lock. The source then runs as a part of that.
    const isInsideReader = () => {
      const reader = holds.current(request);
      return reader === this || !this.#isWithin(reader ?? root);
    };
    let isAwake = true;
    const giveUpTurn = () => {
      if (isAwake) this.#rest();
      isAwake = false;
    };
    const stream = new HeldStream(source, {
      clock,
      ended: request.ended,
      assertHeld: () => request.assertHeld(),
      inside: (run) => (isInsideReader() ? run() : this.inside(run)),
      mindsStall: () => mustEnd() || isInTheWay(),
      onStall: () => {
        if (mustEnd()) stream.abort(this.#thrown?.error ?? request.finishRequested.reason);
        else if (isInTheWay()) giveUpTurn();
      },
      onStopping: () => {
        root.#hasStoppedStream = true;
        root.#askIfDeserted();
      },
      onEnd: (failure) => {
        root.#streams?.delete(stream);
        root.#failure ??= failure;
        this.#ownStreams -= 1;
        giveUpTurn();
        root.#askIfDeserted();
        return this.#closeIfDone();
      },
    });
    this.#ownStreams += 1;
    void this.#wake();
    root.#adopt(stream, { hold: this, giveUpTurn });
    return stream.body;
  }

  /** Cuts the lease off after this time from now, unless this hold is over by then. */
  limit(ms: number, reason: string): void {
    this.#request.limits.set(this.#limitKey, ms, reason);
  }

  /** Like {@link limit}. The limits of surrounding calls move too if they would end earlier, but never come closer. */
  extend(ms: number, reason: string): void {
    this.limit(ms, reason);
    for (let hold = this.#outer; hold !== undefined; hold = hold.#outer)
      this.#request.limits.putOff(hold.#limitKey, ms, reason);
  }

  /** A limit is over, so nobody waits for this hold any more. */
  cutOff(): void {
    for (const hold of this.#nested ?? []) hold.cutOff();
    this.onCutOff?.();
    if (this === this.#root) this.#close()?.catch(nobodyReads);
  }

  get #limitKey(): object {
    return this === this.#root ? OF_THE_LEASE : this;
  }

  /** Whether a call waits for the turn of this hold, or of one around it. */
  get #hasWaiters(): boolean {
    const outer = this.#outer;
    return outer !== undefined && (outer.#turns?.hasWaiters === true || outer.#hasWaiters);
  }

  #isWithin(hold: Hold): boolean {
    const outer = this.#outer;
    return outer === undefined || this === hold ? this === hold : outer.#isWithin(hold);
  }

  #adopt(stream: HeldStream, owner: StreamOwner): void {
    if (this.#streams === undefined) {
      const streams = new Map<HeldStream, StreamOwner>();
      this.#streams = streams;
      this.#request.finishRequested.addEventListener('abort', () => {
        for (const each of streams.keys()) each.watch();
      });
    }
    this.#streams.set(stream, owner);
    stream.watch();
  }

  /** If only sources without a reader are left, they are asked to finish while the lease is still valid. */
  #askIfDeserted(): void {
    if (!this.#hasStoppedStream || this.#works > 0) return;
    if (![...(this.#streams?.keys() ?? [])].some(({ isOpen }) => isOpen)) this.#request.askToFinish();
  }

  #countWorks(change: 1 | -1): void {
    const wasWorking = this.#works > 0;
    this.#works += change;
    if (!this.#isOver && wasWorking !== this.#works > 0) this.#request.context.holds.countWorks(change);
  }

  #wake(): Promise<void> | undefined {
    const outer = this.#outer;
    this.#awake += 1;
    if (outer === undefined || this.#awake > 1) return this.#turn?.before;
    const above = outer.#wake();
    outer.#turns ??= new Turns();
    const turn = outer.#turns.enter();
    const { before } = turn;
    this.#turn = turn;
    turn.before = (above === undefined ? before : above.then(() => before))?.then(() => {
      turn.before = undefined;
    });
    return turn.before;
  }

  #rest(): void {
    this.#awake -= 1;
    if (this.#outer === undefined || this.#awake > 0) return;
    this.#turn?.leave();
    this.#outer.#rest();
  }

  /** The call has returned, or a promise has settled. */
  #endPart(): void {
    this.#root.#countWorks(-1);
    this.#rest();
    this.#root.#askIfDeserted();
    this.#closeIfDone()?.catch(nobodyReads);
  }

  /** @returns the release, if this has begun it */
  #closeIfDone(): Promise<void> | undefined {
    return this.#isCalled || this.isProlonged ? undefined : this.#close();
  }

  #close(): Promise<void> | undefined {
    if (this.#isOver) return undefined;
    const [request, outer] = [this.#request, this.#outer];
    if (this.#works > 0) request.context.holds.countWorks(-1);
    this.#isOver = true;
    this.onOver?.();
    if (outer !== undefined) {
      request.dropLimit(this);
      outer.#nested?.delete(this);
      return outer.#closeIfDone();
    }
    // A source that was cancelled may still run (H2).
    if (this.#hasStoppedStream)
      request.abortSignal(new NotHeldError(request.first.name, 'its stream was not read to the end'));
    return this.afterLast?.(this.#failure);
  }
}

function directly<T>(run: () => T): T {
  return run();
}

function nobodyReads(): void {}
