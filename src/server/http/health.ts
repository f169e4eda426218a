import { within } from '../../clock.ts';
import type { Engine } from '../../engines/engine.ts';
import type { ServerContext } from '../context.ts';

/** How long to wait until the store answers, in ms. */
const ANSWER_LIMIT_MS = 2000;
/** How long the result of a check is used again, in ms. */
const GOOD_FOR_MS = 500;

/** The key of a test entry. The server writes and deletes this entry to check that the store accepts writes. */
const PROBE_KEY = 'ready/probe';
const NOTHING = { conditions: [], alive: [], puts: [], deletes: [], messages: [] };
const PROBE = [
  { ...NOTHING, puts: [{ key: PROBE_KEY, value: '' }] },
  { ...NOTHING, deletes: [PROBE_KEY] },
];

/** Finds out whether the server can grant locks. This is so if the server is not stopping and its store accepts writes. */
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
    this.#asking ??= this.#ask();
    const problem = await this.#asking;
    if (problem === undefined) return [200, 'ok\n'];
    this.#context.log.note('warn', 'notReady', { problem });
    return [503, 'the engine does not accept writes\n'];
  }

  /** @returns why the store does not accept writes; `undefined` if it accepts them. */
  async #ask(): Promise<string | undefined> {
    const { clock } = this.#context;
    const forget = () => {
      this.#asking = undefined;
    };
    clock.setTimer(GOOD_FOR_MS, forget, { keepProcess: false });
    try {
      const answer = await within(clock, ANSWER_LIMIT_MS, this.#engine.commit(PROBE));
      return answer === undefined ? `the engine has not answered within ${ANSWER_LIMIT_MS} ms` : undefined;
    } catch (error) {
      return error instanceof Error ? error.message : 'the engine failed';
    }
  }
}
