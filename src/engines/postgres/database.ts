import { type Clock, sleep } from '../../clock.ts';
import { StoreClock, type TimedAnswer } from '../store-clock.ts';
import type { Query } from './connection.ts';
import type { Connections } from './connections.ts';
import { codeOf, DOUBT, READ_ONLY, toPawlError } from './failures.ts';
import { functionName } from './functions.ts';
import type { KeptConnection } from './kept-connection.ts';
import { precondition } from './precondition.ts';
import { FORMAT, knownFormatOf, prepareSchema } from './schema.ts';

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
  readonly #connections: Connections;
  #revision = 0;

  constructor(connections: Connections, kept: KeptConnection, clock: Clock, schema: string) {
    this.#clock = clock;
    this.#schema = schema;
    this.#storeClock = new StoreClock(clock);
    this.#onPool = (text, values) => connections.query(text, values);
    this.#onKept = (text, values) => kept.query(text, values);
    this.#connections = connections;
  }

  /** The revision of the schema when the engine started. */
  get revision(): number {
    return this.#revision;
  }

  /** Creates or upgrades the schema. Call this first. */
  async prepare(): Promise<void> {
    this.#revision = await prepareSchema(this.#connections, this.#schema);
  }

  /** Calls an SQL function on any free connection. If the function returns a single value, it is in the column `answer`. */
  call<Row>(name: string, values: readonly unknown[]): Promise<Row[]> {
    return this.#run<Row>(this.#onPool, name, values).catch(throwPawlError);
  }

  /** Calls the SQL function `short_commit`. It always writes, and decides on the flush itself, so it needs no precondition. */
  async shortCommit(values: unknown[]): Promise<string | null> {
    const text = `SELECT ${functionName(this.#schema, FORMAT, 'short_commit')}($1, $2, $3, $4) AS answer`;
    const [row] = await this.query<{ answer: string | null }>(text, values);
    return row?.answer ?? null;
  }

  /** The settings that decide what a crash can lose, by name. The precondition would change one of them. */
  async settings(): Promise<ReadonlyMap<string, string>> {
    const text = `SELECT * FROM ${functionName(this.#schema, FORMAT, 'settings')}()`;
    const rows = await this.query<{ name: string; setting: string }>(text, []);
    return new Map(rows.map(({ name, setting }) => [name, setting]));
  }

  /** Runs a statement on any free connection, without the {@link precondition}. */
  query<Row>(text: string, values: unknown[]): Promise<Row[]> {
    return this.#send<Row>(this.#onPool, text, values).catch(throwPawlError);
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
  #run<Row>(query: Query, name: string, values: readonly unknown[], beside = ''): Promise<Row[]> {
    const places = values.map((_, i) => `$${i + 1}`).join(', ');
    const call = `${functionName(this.#schema, FORMAT, name)}(${places})`;
    return this.#send(
      query,
      `SELECT * FROM ${call} AS answer${beside} WHERE ${precondition(this.#schema, FORMAT, this.#revision)}`,
      [...values],
    );
  }

  async #send<Row>(query: Query, text: string, values: unknown[]): Promise<Row[]> {
    for (let retries = 0; ; retries += 1) {
      try {
        return (await query(text, values)) as Row[];
      } catch (error) {
        const code = codeOf(error);
        if (code === UNDEFINED_FUNCTION) await knownFormatOf(this.#onPool, this.#schema, FORMAT);
        // The connection was replaced, and the address may point at the new primary by now.
        if (code === READ_ONLY && retries === 0) continue;
        if (!RETRY_CODES.has(code) || retries === RETRIES) throw error;
        await sleep(this.#clock, retries + 1, { keepProcess: false });
      }
    }
  }
}

function timeOf([time]: readonly Time[]): { storeMs: number; correction: number } {
  return { storeMs: Number(time?.now_ms), correction: Number(time?.correction) };
}

function throwPawlError(error: unknown): never {
  throw toPawlError(error);
}
