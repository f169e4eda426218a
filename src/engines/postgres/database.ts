import { type Clock, sleep } from '../../clock.ts';
import { StoreVersionError } from '../../errors.ts';
import { StoreClock, type TimedAnswer } from '../store-clock.ts';
import { connect, type KeptConnection, type OwnPool, type Query } from './connection.ts';
import { codeOf, DOUBT, isRefusal, toPawlError } from './failures.ts';
import { functionName } from './functions.ts';
import { FORMAT, formatOf } from './schema.ts';

/** The maximum number of retries of a statement that Postgres rolled back because of another transaction. */
const RETRIES = 5;
/** SQLSTATE codes of errors after which a retry can succeed: serialization failure and deadlock. */
const RETRY_CODES = new Set(['40001', '40P01']);
const UNDEFINED_FUNCTION = '42883';

interface Time {
  readonly now_ms: string;
  readonly correction: string;
}

/**
 * Calls Pawl's SQL functions in one schema. All methods throw EngineUnavailableError, StoreUnusableError and StoreVersionError.
 */
export class Database {
  readonly #clock: Clock;
  readonly #schema: string;
  readonly #storeClock: StoreClock;
  readonly #onPool: Query;
  readonly #onKept: Query;

  constructor(pool: OwnPool, kept: KeptConnection, clock: Clock, schema: string) {
    this.#clock = clock;
    this.#schema = schema;
    this.#storeClock = new StoreClock(clock);
    this.#onPool = (text, values) => queryOnce(pool, text, values);
    this.#onKept = (text, values) => kept.query(text, values);
  }

  /** Calls an SQL function on any free connection. If the function returns a single value, it is in the column `answer`. */
  call<Row>(name: string, values: readonly unknown[]): Promise<Row[]> {
    return this.#run<Row>(this.#onPool, name, values).catch(throwPawlError);
  }

  /**
   * Like {@link call}, but on the connection that stays open. So the call does not wait for a free connection. Use this method
   * only for functions that never wait for a commit. Otherwise a slow commit would delay renewals.
   */
  callAtOnce<Row>(name: string, values: readonly unknown[]): Promise<Row[]> {
    return this.#run<Row>(this.#onKept, name, values).catch(throwPawlError);
  }

  /**
   * Ends those of the given sessions that have expired. Waits for running commits that depend on these sessions.
   *
   * @returns the given sessions that have ended or never existed.
   */
  async finish(ids: readonly string[]): Promise<readonly string[]> {
    const [row] = await this.#timed<{ answer: string[] }>(this.#onPool, 'finish', [ids]);
    return row?.answer ?? [];
  }

  /**
   * Ends expired sessions. `taken` has the ended sessions whose locks this engine must remove. `next_ms` is the time until the
   * next call is useful, in ms.
   */
  async look(): Promise<{ taken: string[]; next_ms: string | null } | undefined> {
    return (await this.#timed<{ taken: string[]; next_ms: string | null }>(this.#onKept, 'look', []))[0];
  }

  /** The wall clock of Postgres' machine, in ms since the epoch, without the correction of `store-clock.ts`. */
  async wallMs(): Promise<number> {
    const { storeMs, correction } = timeOf(await this.call<Time>('clock', []));
    return storeMs - correction;
  }

  /**
   * Calls an SQL function that may end sessions. The last argument of the function is the latest time that Postgres' clock can
   * show unless it has jumped. See `store-clock.ts`.
   */
  #timed<Row>(query: Query, name: string, values: readonly unknown[]): Promise<Row[]> {
    const clock = `${functionName(this.#schema, FORMAT, 'clock')}() AS clock`;
    const ask = async (latestMs: number): Promise<TimedAnswer<Row[]>> => {
      try {
        const value = await this.#run<Row & Time>(query, name, [...values, latestMs], `, ${clock}`);
        return { ...timeOf(value), value };
      } catch (error) {
        if (codeOf(error) !== DOUBT) throw error;
        return { ...timeOf(await this.#run<Time>(query, 'clock', [])), value: undefined };
      }
    };
    const correct = (correction: number, aheadMs: number) =>
      this.#run(query, 'correct', [correction, aheadMs]);
    return this.#storeClock.ask({ ask, correct }).catch(throwPawlError);
  }

  /** @param beside more columns to select, as SQL that begins with a comma. */
  async #run<Row>(query: Query, name: string, values: readonly unknown[], beside = ''): Promise<Row[]> {
    const places = values.map((_, i) => `$${i + 1}`).join(', ');
    const text = `SELECT * FROM ${functionName(this.#schema, FORMAT, name)}(${places}) AS answer${beside}`;
    for (let left = RETRIES; ; left -= 1) {
      try {
        return (await query(text, [...values])) as Row[];
      } catch (error) {
        if (codeOf(error) === UNDEFINED_FUNCTION) await this.#refuseNewer();
        if (!RETRY_CODES.has(codeOf(error)) || left === 0) throw error;
        await sleep(this.#clock, RETRIES - left + 1, { keepProcess: false });
      }
    }
  }

  /** @throws StoreVersionError if a newer Pawl has upgraded the tables. */
  async #refuseNewer(): Promise<void> {
    const format = await formatOf(this.#onPool, this.#schema);
    if (format > FORMAT) throw new StoreVersionError(`The schema "${this.#schema}"`, format, FORMAT);
  }
}

async function queryOnce(pool: OwnPool, text: string, values?: unknown[]): Promise<unknown[]> {
  const client = await connect(pool);
  let usable = true;
  try {
    return (await client.query(text, values)).rows;
  } catch (error) {
    usable = isRefusal(error);
    throw error;
  } finally {
    client.release(!usable);
  }
}

function timeOf([time]: readonly Time[]): { storeMs: number; correction: number } {
  return { storeMs: Number(time?.now_ms), correction: Number(time?.correction) };
}

function throwPawlError(error: unknown): never {
  throw toPawlError(error);
}
