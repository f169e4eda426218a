import { isError } from '../../builtins.ts';
import { within } from '../../clock.ts';
import type { Engine } from '../../engines/engine.ts';
import { EngineUnavailableError } from '../../errors.ts';
import { newSessionId } from '../../node/session-ids.ts';
import type { ServerContext } from '../context.ts';

/** How long the result of a check is used again, in ms. */
const GOOD_FOR_MS = 500;
/** The TTL of the session of a check, in ms, beyond the time that the check may take. */
const PROBE_TTL_MS = 10_000;

/** The key of a test entry. The server writes and deletes this entry to check that the store accepts writes. */
const PROBE_KEY = 'ready/probe';
const NOTHING = { conditions: [], alive: [], puts: [], deletes: [], messages: [] };

/** Finds out whether a new client could get a lock from this server. */
export class Health {
  readonly #engine: Engine;
  readonly #context: ServerContext;
  #asking: Promise<string | undefined> | undefined;
  isStopping = false;

  constructor(engine: Engine, context: ServerContext) {
    this.#engine = engine;
    this.#context = context;
  }

  /** The answer to a health check. Everybody may ask, so the reason for a problem goes only to the log. */
  async answer(): Promise<[status: number, text: string]> {
    if (this.isStopping) return [503, 'stopping\n'];
    if (this.#context.sessions.isFull) return [503, 'the limit of sessions is reached\n'];
    this.#asking ??= this.#ask();
    const problem = await this.#asking;
    if (problem === undefined) return [200, 'ok\n'];
    this.#context.log.note('warn', 'notReady', { problem });
    return [503, 'the engine does not accept writes\n'];
  }

  /** @returns why the store does not accept writes; `undefined` if it accepts them. */
  async #ask(): Promise<string | undefined> {
    const { clock, limits, metrics } = this.#context;
    const forget = () => {
      this.#asking = undefined;
    };
    clock.setTimer(GOOD_FOR_MS, forget, { keepProcess: false });
    try {
      const answer = await within(clock, limits.readyMs, this.#probe());
      if (answer !== undefined) return undefined;
      throw new EngineUnavailableError(
        `the engine has not answered within ${limits.readyMs} ms`,
        'indefinite',
      );
    } catch (error) {
      metrics.noteFailure(error, clock.monotonicMs());
      return isError(error) ? error.message : 'the engine failed';
    }
  }

  /** Does what the first acquire of a client does. A commit alone is not enough: a full etcd accepts it, but opens no session. */
  async #probe(): Promise<void> {
    const engine = this.#engine;
    const ttlMs = Math.max(engine.guarantees.minTtlMs, this.#context.limits.readyMs + PROBE_TTL_MS);
    const session = newSessionId(ttlMs);
    await engine.openSession(session, ttlMs);
    try {
      const [written] = await engine.commit([
        { ...NOTHING, alive: [session], puts: [{ key: PROBE_KEY, value: '' }] },
        { ...NOTHING, deletes: [PROBE_KEY] },
      ]);
      if (written?.kind !== 'committed') throw new Error('the engine has lost a new session');
    } finally {
      // If this fails, the session expires.
      engine.endSession(session).catch(() => {});
    }
  }
}
