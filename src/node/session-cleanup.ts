import { requestOfKey, requestPrefix } from '../core/names.ts';
import { decodeRequest, type RequestRecord } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Committer } from './committer.ts';
import { LossHistory } from './lost-grants.ts';

/** The maximum number of requests that are removed at the same time. */
const PAGE_SIZE = 256;

/** Removes all requests of ended sessions, so that waiting clients can get the locks. */
export class SessionCleanup {
  readonly #engine: Engine;
  readonly #committer: Committer;
  readonly losses: LossHistory;
  readonly #running = new Map<string, Promise<void>>();

  constructor(engine: Engine, committer: Committer, clock: Clock) {
    this.#engine = engine;
    this.#committer = committer;
    this.losses = new LossHistory(engine, clock);
  }

  /** Removes the requests of ended sessions. Never rejects: if this fails, the engine reports the session again later. */
  async cleanUp(sessions: readonly string[]): Promise<void> {
    await Promise.all(sessions.map((session) => this.#running.get(session) ?? this.#start(session)));
  }

  /**
   * Releases all locks of a session that is still alive. The locks are free immediately, even if the holder set `lockDelayMs`.
   *
   * @returns how many requests were holding or waiting.
   */
  async releaseAll(session: string): Promise<number> {
    let unfinished = 0;
    const delaySessions = await this.#removeRequests(session, (state) => {
      if (state !== 'done') unfinished += 1;
    });
    // If this fails, the sessions expire by themselves.
    for (const each of delaySessions) this.#engine.endSession(each).catch(() => {});
    return unfinished;
  }

  /** Ends a session that has no requests. If it has some after all, the engine reports it as any other ended session. */
  async discard(session: string): Promise<void> {
    const [engine, prefix] = [this.#engine, requestPrefix(session)];
    this.#committer.ended.add(session);
    if (engine.discardSession !== undefined) return engine.discardSession(session, prefix);
    await engine.endSession(session);
    await engine.forgetSessions([session], prefix).catch(() => {});
  }

  /** Waits until all running clean-ups have ended. */
  async close(): Promise<void> {
    await Promise.all(this.#running.values());
    await this.losses.close();
  }

  #start(session: string): Promise<void> {
    const onCleanedUp = this.#committer.ended.keepForCleanup(session);
    let hasLost = false;
    const cleanup = this.#removeRequests(session, (state) => {
      if (state === 'held') hasLost = true;
    })
      .then(() => {
        if (hasLost) this.losses.noteLoss();
        return this.#engine.forgetSessions([session], requestPrefix(session));
      })
      .catch(() => {})
      .finally(() => {
        this.#running.delete(session);
        onCleanedUp();
      });
    this.#running.set(session, cleanup);
    return cleanup;
  }

  /** Returns the extra sessions that these requests had for `lockDelayMs`. */
  async #removeRequests(
    session: string,
    onRequest: (state: RequestRecord['state']) => void,
  ): Promise<string[]> {
    const delaySessions: string[] = [];
    for (;;) {
      const entries = await this.#engine.list(requestPrefix(session), PAGE_SIZE);
      // The function is `async` so that an unreadable record only rejects its own promise, and the others are still removed.
      const removals = entries.map(async ({ key, value, version }) => {
        const { state, locks, delaySession } = decodeRequest(key, value, version);
        onRequest(state);
        if (delaySession !== null) delaySessions.push(delaySession);
        const names = locks.map((lock) => lock.name);
        return this.#committer.submit({ kind: 'cleanUp', session, request: requestOfKey(key), names });
      });
      // If one fails, the session must still count as ended while the others are decided.
      await Promise.allSettled(removals);
      await Promise.all(removals);
      if (entries.length < PAGE_SIZE) return delaySessions;
    }
  }
}
