import { AcquireTimeoutError, HeldError } from '../../src/errors/index.ts';
import type { AcquireOperation, Operation, SimulatedTime } from '../../src/testing/index.ts';
import type { Granted, StoredAcquire, WatchedStore } from './stored-acquires.ts';

/** The options of an acquire. */
export type About = Pick<AcquireOperation, 'mode' | 'permits' | 'waits' | 'barging'>;

/** One acquire, as its client sees it. */
export class ObservedAcquire {
  /** Pass this as the owner of the acquire. It is used to find the acquire in the store. */
  readonly owner: { readonly asked: string };
  readonly #time: SimulatedTime;
  readonly #store: WatchedStore;
  readonly #locks: readonly string[];
  readonly #about: About;
  readonly #client: string;
  readonly #calledAtMs: number;
  /** When the client got its answer, in ms. */
  answeredAtMs = Infinity;
  #grants: readonly Granted[] = [];
  #error: unknown;
  #heldUntilMs = 0;
  #releaseCalledAtMs = 0;
  #releasedAtMs: number | undefined;

  constructor(
    name: string,
    time: SimulatedTime,
    store: WatchedStore,
    client: string,
    locks: readonly string[],
    about: About,
  ) {
    this.owner = { asked: name };
    this.#time = time;
    this.#store = store;
    this.#client = client;
    this.#locks = locks;
    this.#about = about;
    this.#calledAtMs = time.nowMs;
  }

  /** Waits for the answer to the acquire, and records it. */
  async answered<L>(acquiring: Promise<L>, grantsOf: (lease: L) => readonly Granted[]): Promise<L> {
    try {
      const lease = await acquiring;
      this.#grants = grantsOf(lease);
      return lease;
    } catch (error) {
      this.#error = error;
      throw error;
    } finally {
      this.answeredAtMs = this.#time.nowMs;
      this.#heldUntilMs = this.#time.nowMs;
    }
  }

  /** Call this when the client has checked its lease, and still has it. */
  held(): void {
    this.#heldUntilMs = this.#time.nowMs;
  }

  /** Records the release. If it fails, it is unknown when the client stopped holding the lock. */
  async release(release: () => Promise<void>): Promise<void> {
    this.#releaseCalledAtMs = this.#time.nowMs;
    await release();
    this.#releasedAtMs = this.#time.nowMs;
  }

  /** If the store lost writes while it had the grant: when the grant first ended there, in ms. Otherwise `Infinity`. */
  get lostAtMs(): number {
    const own = this.#own;
    return own?.isShaken ? own.untilMs : Infinity;
  }

  /** What the store had of the client's grant. */
  get #own(): StoredAcquire | undefined {
    return this.#store
      .acquires(this.owner.asked)
      .find((each) => this.#grants.every((grant) => each.has(grant)));
  }

  operations(): Operation[] {
    const stored = this.#store.acquires(this.owner.asked);
    if (this.#grants.length > 0) {
      const own = this.#own;
      const others = stored.filter((each) => each !== own);
      if (own?.joinedRestored) return this.#unseen(stored);
      const grants = this.#grants.map((grant) => this.#granted(grant));
      return [...grants, ...this.#ending(own), ...this.#unseen(others)];
    }
    const error = this.#error;
    if (error instanceof HeldError) return [this.#refused(error.lock), ...this.#unseen(stored)];
    if (!(error instanceof AcquireTimeoutError)) return this.#unseen(stored);
    const leftAtMs = Math.max(this.answeredAtMs, ...stored.map(({ untilMs }) => untilMs));
    const refused = this.#locks.map((lock) => ({ ...this.#refused(lock), leftAtMs }));
    // If the session ended, the client sent the acquire again in another session. It is unknown which of these requests waited
    // until the timeout.
    return [...refused, ...(stored.length > 1 ? this.#unseen(stored) : [])];
  }

  #granted({ lock, token, slot }: Granted): Operation {
    return { ...this.#refused(lock), reply: token, ...(this.#about.permits === undefined ? {} : { slot }) };
  }

  #refused(lock: string): AcquireOperation {
    return { ...this.#asked(lock), ...this.#times(this.#calledAtMs, this.answeredAtMs), reply: 'refused' };
  }

  #asked(lock: string) {
    const several = this.#locks.length > 1;
    return { kind: 'acquire', lock, session: this.#session, ...this.#about, several } as const;
  }

  #ending(own: StoredAcquire | undefined): Operation[] {
    const goneAtMs = own?.untilMs ?? Infinity;
    const released = this.#releasedAtMs;
    const session = this.#session;
    if (own?.isShaken) {
      // When the store loses writes, it may also lose a grant, and tells nobody. If the client then releases the lock, it gets a
      // normal answer.
      return [{ kind: 'end', session, ...this.#times(Math.min(this.#heldUntilMs, goneAtMs), goneAtMs) }];
    }
    if (released === undefined) {
      const times = this.#times(this.#heldUntilMs, Math.max(this.#heldUntilMs, goneAtMs));
      return [{ kind: 'end', session, ...times }];
    }
    const times = this.#times(this.#releaseCalledAtMs, released);
    return this.#grants.map(({ lock, token, slot }) => {
      const which = this.#about.permits === undefined ? {} : { slot };
      return { kind: 'release', lock, session, token, ...which, reply: 'released', ...times };
    });
  }

  /** What the store had of this acquire without the client's knowledge. The client knows neither the outcome nor the times. */
  #unseen(stored: readonly StoredAcquire[]): Operation[] {
    return stored.flatMap(({ session: inside, fromMs, untilMs }): Operation[] => {
      const session = `${this.#session} in ${inside} from ${fromMs}`;
      const times = this.#times(fromMs, untilMs);
      const acquires = this.#locks.map((lock) => ({ ...this.#asked(lock), session, ...times }));
      return [
        ...acquires.map((each): Operation => ({ ...each, reply: 'unknown' })),
        { kind: 'end', session, ...times },
      ];
    });
  }

  #times(calledAtMs: number, returnedAtMs: number) {
    return { client: this.#client, calledAtMs, returnedAtMs };
  }

  /** Each acquire counts as a separate session, because the client does not see its real sessions. */
  get #session(): string {
    return `acquire ${this.owner.asked}`;
  }
}

/** All answers that clients got, with their times. They are checked at the end. */
export class Observations {
  readonly #time: SimulatedTime;
  readonly #store: WatchedStore;
  readonly #acquires: ObservedAcquire[] = [];
  readonly #permits = new Map<string, number | undefined>();
  readonly #fenced: Operation[] = [];

  constructor(time: SimulatedTime, store: WatchedStore) {
    this.#time = time;
    this.#store = store;
  }

  /** Call this just before an acquire. */
  asked(client: string, locks: readonly string[], about: About): ObservedAcquire {
    const name = String(this.#acquires.length);
    const acquire = new ObservedAcquire(name, this.#time, this.#store, client, locks, about);
    this.#acquires.push(acquire);
    for (const lock of locks) this.#permits.set(lock, about.permits);
    return acquire;
  }

  /** Records the answer of a fence. */
  fenced(kind: 'write' | 'raise', resource: string, token: bigint, reply: 'accepted' | 'refused'): void {
    const nowMs = this.#time.nowMs;
    const times = { client: `whoever has ${token}`, calledAtMs: nowMs, returnedAtMs: nowMs };
    this.#fenced.push({ kind, resource, token, reply, ...times });
  }

  operations(): Operation[] {
    const asked = this.#acquires.flatMap((acquire) => acquire.operations());
    return [...asked, ...this.#passages(), ...this.#fenced];
  }

  /** Requests that joined a queue and gave up in the same commit. Other requests may have been refused because of them. */
  #passages(): Operation[] {
    return this.#store.passages.flatMap(({ lock, atMs }, i): Operation[] => {
      const permits = this.#permits.get(lock);
      const about = { lock, ...(permits === undefined ? {} : { permits }), waits: true, several: true };
      const session = `passage ${i}`;
      const times = { client: 'somebody who gave up', calledAtMs: atMs, returnedAtMs: atMs };
      return [
        { kind: 'acquire', ...about, session, reply: 'unknown', ...times },
        { kind: 'end', session, ...times },
      ];
    });
  }
}
