import { createHash } from 'node:crypto';
import type { Engine, Entry } from '../../engines/engine.ts';
import type { Clock, Timer } from '../../runtime/clock.ts';

const PREFIX = 'call/';
/** How often the records of ended sessions are deleted, in ms. */
const SWEEP_MS = 60_000;
/** How many records one commit of a sweep deletes. */
const PAGE = 32;
const NOTHING = { conditions: [], alive: [], puts: [], deletes: [], messages: [] };

export interface SessionSteps {
  open(): Promise<string>;
  /** @returns whether the session is alive. */
  renew(session: string): Promise<boolean>;
  /** Called with a session of `open` that is not needed, since another copy was faster. */
  discard(session: string): void;
}

/**
 * Gives all copies of a two-call acquire the same session, at any server. Within one session, the node makes them one request (S5).
 *
 * A record in the store names the session. Its id cannot be derived from the request instead: a client may try again after the
 * session has ended, and an id must never be opened twice (S3).
 */
export class RequestSessions {
  readonly #engine: Engine;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #closed = false;

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Renews the session of a request, or opens one if it has none that is alive. @param identity what all copies have in common. */
  async sessionOf(identity: readonly string[], steps: SessionSteps): Promise<string> {
    const key = PREFIX + createHash('sha256').update(JSON.stringify(identity)).digest('hex');
    this.#sweepLater();
    for (;;) {
      const known = (await this.#engine.read({ keys: [key], ranges: [] })).entries.get(key);
      if (known !== undefined && (await steps.renew(known.value))) return known.value;
      const session = await steps.open();
      const conditions = [{ key, version: known?.version ?? null }];
      const [result] = await this.#engine.commit([
        { ...NOTHING, conditions, puts: [{ key, value: session }] },
      ]);
      if (result?.kind === 'committed') return session;
      steps.discard(session);
    }
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #sweepLater(): void {
    if (this.#closed) return;
    const sweep = async () => {
      this.#timer = undefined;
      const isEmpty = await this.#sweep().catch(() => false);
      if (!isEmpty) this.#sweepLater();
    };
    this.#timer ??= this.#clock.setTimer(SWEEP_MS, sweep, { keepProcess: false });
  }

  /** Deletes the records of ended sessions, also those of other servers. @returns whether there was no record. */
  async #sweep(): Promise<boolean> {
    const engine = this.#engine;
    let page: readonly Entry[] = await engine.list(PREFIX, PAGE);
    if (page.length === 0) return true;
    for (; page.length > 0; page = await engine.list(PREFIX, PAGE, page.at(-1)?.key)) {
      // An empty write shows whether a session is alive, and does not renew it.
      const results = await engine.commit(page.map(({ value }) => ({ ...NOTHING, alive: [value] })));
      const deletions = page
        .filter((_, i) => results[i]?.kind === 'sessionsEnded')
        .map(({ key, version }) => ({ ...NOTHING, conditions: [{ key, version }], deletes: [key] }));
      if (deletions.length > 0) await engine.commit(deletions);
    }
    return false;
  }
}
