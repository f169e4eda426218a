import { SHOWS_WARNINGS } from '../../adapters/pg-standby.ts';
import { type Clock, sleep } from '../../runtime/clock.ts';
import { unavailable } from '../failures.ts';
import { StoreClock, type TimedResponse } from '../store-clock.ts';
import type { Query } from './connection.ts';
import type { Connections } from './connections.ts';
import type { EntryRow } from './entries.ts';
import { CLOCK_JUMPED, codeOf, isDamage, READ_ONLY, toPawlError } from './failures.ts';
import type { FastPathCall } from './fast-commit.ts';
import { retryIfServerFull } from './full-server.ts';
import { CLOCK_TOLERANCE_MS, functionName } from './functions.ts';
import type { KeptConnection } from './kept-connection.ts';
import { precondition } from './precondition.ts';
import { type Preparation, prepareSchema } from './preparation.ts';
import { FORMAT } from './schema.ts';
import { cacheBuster, SELECT_NOW, select } from './uncached.ts';
import { hasKeepUp, keptUpBy } from './versions.ts';

/** The maximum number of retries of a statement that Postgres rolled back because of another transaction. */
const RETRIES = 5;
/** SQLSTATE codes of errors after which a retry can succeed: serialization failure and deadlock. */
const RETRY_CODES = new Set(['40001', '40P01']);
/** The maximum number of times that the store is repaired for one statement. */
const MAX_REPAIRS = 2;

interface Time {
  readonly now_ms: string | null;
  readonly correction: string | null;
}

/** The result of a session call, with the time until the next search for expired sessions is due, in ms. */
interface WithNextDue<T> {
  readonly answer: T;
  readonly next_ms: string | null;
}

/** Which store an engine uses, and how. */
export type Place = Required<Pick<Preparation, 'schema' | 'isDefault' | 'readOnly'>>;

interface Statement<Row> {
  /** A SELECT. It is made for each attempt, because a repair can change the revision. */
  readonly text: () => string;
  readonly values: readonly unknown[];
  /** Whether these rows show that the store is no longer as the engine has prepared it. */
  readonly showsDamage?: (rows: readonly Row[]) => boolean;
}

/**
 * Calls Pawl's SQL functions in one schema. All methods throw EngineUnavailableError, StoreUnusableError and StoreVersionError.
 */
export class Database {
  readonly #clock: Clock;
  readonly #schema: string;
  readonly #storeClock: StoreClock;
  readonly #onPool: Query;
  /** For statements that a release may need, which must also work if the server is full. They end with a `WHERE` clause. */
  readonly #onPoolOrKept: (text: string, values?: unknown[], isFrequent?: boolean) => Promise<unknown[]>;
  readonly #onKept: Query;
  /** For statements that wait for no commit. A client that only polls then needs no second connection. */
  readonly #onEither: Query;
  readonly #connections: Connections;
  readonly #kept: KeptConnection;
  readonly #isDefault: boolean;
  readonly #readOnly: boolean;
  readonly #fastCommitSql: string;
  #revision = 0;
  #hasExisted = false;
  #preparing: Promise<void> | undefined;

  constructor(
    connections: Connections,
    kept: KeptConnection,
    clock: Clock,
    { schema, isDefault, readOnly }: Place,
  ) {
    this.#clock = clock;
    this.#schema = schema;
    this.#isDefault = isDefault;
    this.#readOnly = readOnly;
    this.#storeClock = new StoreClock(clock);
    this.#onPool = (text, values) => connections.query(text, values);
    this.#onPoolOrKept = (text, values, isFrequent) =>
      connections
        .query(text, values, isFrequent)
        .catch((error) => retryIfServerFull(error, kept, text, values));
    this.#onKept = (text, values) => kept.query(text, values);
    this.#onEither = (text, values) =>
      (kept.isFree && connections.isCold ? this.#onKept : this.#onPoolOrKept)(text, values);
    this.#connections = connections;
    this.#kept = kept;
    this.#fastCommitSql = `${SELECT_NOW} ${this.#name('short_commit')}($1, $2, $3, $4) AS answer WHERE $5 <> '' AND ${SHOWS_WARNINGS}`;
  }

  /** The revision of the schema when it was last prepared. */
  get revision(): number {
    return this.#revision;
  }

  /** Creates, upgrades or repairs the schema. Call this first. */
  prepare(): Promise<void> {
    const [connections, schema, clock] = [this.#connections, this.#schema, this.#clock];
    this.#preparing ??= prepareSchema({
      connections,
      schema,
      clock,
      isDefault: this.#isDefault,
      readOnly: this.#readOnly,
      hasExisted: this.#hasExisted,
    })
      .then((revision) => {
        this.#revision = revision;
        this.#hasExisted = true;
      })
      .finally(() => {
        this.#preparing = undefined;
      });
    return this.#preparing;
  }

  /** Calls an SQL function on any free connection. If the function returns a single value, it is in the column `answer`. */
  call<Row>(name: string, values: readonly unknown[]): Promise<Row[]> {
    return this.#run(this.#onPoolOrKept, this.#callStatement<Row>(name, values));
  }

  /** Calls the SQL function `read`. */
  read(values: readonly unknown[]): Promise<EntryRow[]> {
    return this.#run(this.#onEither, this.#callStatement<EntryRow>('read', values));
  }

  /** Calls the SQL function `commit`. @param effect the strongest kind of operation in the batch. */
  async commit<Result>(values: readonly unknown[], effect: 'checks' | 'deletes' | 'puts'): Promise<Result> {
    const { text } = this.#callStatement('commit', values);
    const [row] = await this.#run<{ answer: Result }>(
      effect === 'checks' ? this.#onEither : this.#onPoolOrKept,
      {
        text: () => (effect === 'puts' ? `${text()} AND ${this.#keepsUp()} AND ${SHOWS_WARNINGS}` : text()),
        values,
        showsDamage: isEmpty,
      },
    );
    return row?.answer as Result;
  }

  /** Calls the SQL function `short_commit`. It always writes, and decides on the flush itself, so it needs no precondition. */
  async fastCommit(call: FastPathCall): Promise<string | null> {
    const isRevised = this.#revision >= 2;
    const text =
      call.hasPuts && !isRevised
        ? `${this.#fastCommitSql} AND ${keptUpBy(this.#name('raise'), this.#schema)}`
        : this.#fastCommitSql;
    const values = call.parameters(isRevised);
    try {
      const [row] = await this.#retrying(() => this.#onPoolOrKept(text, [...values, cacheBuster()], true));
      return (row as { answer: string | null } | undefined)?.answer ?? null;
    } catch (error) {
      // Fall back to the general commit, which runs into the same damage and repairs it.
      if (isDamage(error)) return null;
      throw toPawlError(error);
    }
  }

  /** Opens or renews a session. @param announcement a channel and a payload to notify in the same round trip. */
  async open(
    id: string,
    ttlMs: number,
    announcement: readonly string[],
  ): Promise<WithNextDue<boolean> | undefined> {
    const notify = announcement.length > 0 ? ', pg_notify($3, $4)' : '';
    const text = () =>
      `SELECT answer, ${this.#nextDue()}${notify} FROM ${this.#name('open')}($1, $2) AS answer WHERE ${this.#precondition()}`;
    return (
      await this.#run<WithNextDue<boolean>>(this.#onPool, { text, values: [id, ttlMs, ...announcement] })
    )[0];
  }

  /**
   * Renews sessions on the connection that stays open, so that the call waits neither for a free connection nor for a commit.
   *
   * @param range the arguments of the SQL function `read`, if entries are wanted too.
   * @returns at least one row. `answer` has the sessions that were not renewed.
   */
  renew(
    ids: readonly string[],
    range: readonly unknown[],
  ): Promise<(WithNextDue<string[]> & (EntryRow | { key?: null }))[]> {
    const read =
      range.length > 0 ? ` LEFT JOIN ${this.#name('read')}($2, $3, $4, $5) AS entries ON true` : '';
    const text = () =>
      `SELECT *, ${this.#nextDue()} FROM ${this.#name('renew')}($1) AS answer${read} WHERE ${this.#precondition()}`;
    // If the first attempt is only waiting for the disk, it has locked the sessions, and the repeat reports them as not renewed.
    const isRenewed = ([row]: WithNextDue<string[]>[]) => row?.answer.length === 0;
    const query: Query = (sql, values = []) => this.#kept.renew(sql, values, isRenewed);
    return this.#run(query, { text, values: [ids, ...range] });
  }

  /** Ends a session, and forgets it unless there is an entry from `lower` up to `upper`. */
  async discard(id: string, lower: unknown, upper: unknown): Promise<void> {
    const text = () =>
      `SELECT ${this.#name('forget')}(ended, $2, $3) FROM ${this.#name('finish')}($1, NULL) AS ended WHERE ${this.#precondition()}`;
    await this.#run(this.#onPoolOrKept, { text, values: [[id], lower, upper] });
  }

  /** The settings that decide what a crash can lose, by name. The precondition would change one of them. */
  async settings(): Promise<ReadonlyMap<string, string>> {
    const rows = await this.select<{ name: string; setting: string }>(
      `SELECT * FROM ${this.#name('settings')}()`,
      [],
    );
    return new Map(rows.map(({ name, setting }) => [name, setting]));
  }

  /** Runs a SELECT on any free connection, without the {@link precondition}. */
  select<Row>(text: string, values: readonly unknown[]): Promise<Row[]> {
    return this.#run(this.#onPool, { text: () => text, values });
  }

  /** Runs SQL for another layer, such as a fence, on the engine's pool. */
  script(text: string): Promise<unknown> {
    return this.#retrying(() => this.#onPool(text, [])).catch(throwPawlError);
  }

  /**
   * Ends those of the given sessions that have expired. Waits for running commits that depend on these sessions.
   *
   * @returns the given sessions that have ended or never existed.
   */
  async finish(ids: readonly string[]): Promise<readonly string[]> {
    const [row] = await this.#withClockCheck<{ answer: string[] }>(this.#onPoolOrKept, 'finish', [ids]);
    return row?.answer ?? [];
  }

  /**
   * Ends expired sessions. `taken` has the ended sessions whose locks this engine must remove. `next_ms` is the time until the
   * next call is useful, in ms.
   */
  async pollExpired(): Promise<{ taken: string[]; next_ms: string | null } | undefined> {
    return (
      await this.#withClockCheck<{ taken: string[]; next_ms: string | null }>(this.#onKept, 'look', [])
    )[0];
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
  #withClockCheck<Row>(query: Query, name: string, values: readonly unknown[]): Promise<Row[]> {
    const readClock = { ...this.#callStatement<Time>('clock', []), showsDamage: lacksTime };
    const ask = async (latestMs: number): Promise<TimedResponse<Row[]>> => {
      try {
        const call = this.#callStatement<Row & Time>(
          name,
          [...values, latestMs],
          `, ${this.#name('clock')}() AS clock`,
        );
        const value = await this.#send<Row & Time>(query, { ...call, showsDamage: lacksTime });
        return { ...timeOf(value), value };
      } catch (error) {
        if (codeOf(error) !== CLOCK_JUMPED) throw error;
        return { ...timeOf(await this.#send(query, readClock)), value: undefined };
      }
    };
    const correct = (correction: number, aheadMs: number) =>
      this.#send(query, this.#callStatement('correct', [correction, aheadMs]));
    return this.#storeClock.ask({ ask, correct }).catch(throwPawlError);
  }

  #name(name: string): string {
    return functionName(this.#schema, FORMAT, name);
  }

  #precondition(): string {
    return this.#readOnly ? 'true' : precondition(this.#schema, FORMAT, this.#revision);
  }

  /**
   * A condition that makes sure that the next version keeps up with the clock. A restore can bring older functions back. It reads
   * `pg_proc`, which the engine needs anyway, because some databases revoke the privilege to call `pg_get_functiondef`.
   */
  #keepsUp(): string {
    return this.#revision >= 2
      ? `(SELECT ${hasKeepUp('prosrc')} FROM pg_catalog.pg_proc WHERE oid = '${this.#name('commit')}'::regproc)`
      : keptUpBy(this.#name('raise'), this.#schema);
  }

  /** SQL for `next_ms`, the time until the next search for expired sessions. It is 0 if the clock was set back since a renewal. */
  #nextDue(): string {
    const ofSessions = (value: string) => `(SELECT ${value} FROM ${this.#schema}.session)`;
    return `(SELECT CASE WHEN ${ofSessions('max(due_ms - ttl_ms)')} > now_ms + ${CLOCK_TOLERANCE_MS} THEN 0 ELSE ${ofSessions('min(due_ms)')} - now_ms END
      FROM ${this.#name('clock')}()) AS next_ms`;
  }

  /** @param extraColumns more columns to select, as SQL that begins with a comma. */
  #callStatement<Row>(name: string, values: readonly unknown[], extraColumns = ''): Statement<Row> {
    const call = `${this.#name(name)}(${values.map((_, i) => `$${i + 1}`).join(', ')})`;
    return {
      text: () => `SELECT * FROM ${call} AS answer${extraColumns} WHERE ${this.#precondition()}`,
      values,
    };
  }

  #run<Row>(query: Query, statement: Statement<Row>): Promise<Row[]> {
    return this.#send(query, statement).catch(throwPawlError);
  }

  /** Runs a statement. If a part of the store is missing, the statement has had no effect. It runs again after a repair. */
  async #send<Row>(query: Query, { text, values, showsDamage }: Statement<Row>): Promise<Row[]> {
    for (let repairs = 0; ; repairs += 1) {
      try {
        const rows = await this.#retrying(() => select<Row>(query, text(), values));
        if (!showsDamage?.(rows)) return rows;
        if (repairs === MAX_REPAIRS)
          throw unavailable(
            'Postgres',
            "Pawl's tables kept changing while it was repairing them",
            'definite',
            undefined,
            'Try again.',
          );
      } catch (error) {
        if (!isDamage(error) || repairs === MAX_REPAIRS) throw error;
      }
      await this.prepare();
    }
  }

  async #retrying<T>(send: () => Promise<T>): Promise<T> {
    for (let retries = 0; ; retries += 1) {
      try {
        return await send();
      } catch (error) {
        const code = codeOf(error);
        // The connection was replaced, and the address may point at the new primary by now.
        if (code === READ_ONLY && retries === 0) continue;
        if (!RETRY_CODES.has(code) || retries === RETRIES) throw error;
        await sleep(this.#clock, retries + 1, { keepProcess: false });
      }
    }
  }
}

function isEmpty(rows: readonly unknown[]): boolean {
  return rows.length === 0;
}

/** Whether the row in `meta` is missing, which makes the store's time NULL. */
function lacksTime([time]: readonly Time[]): boolean {
  return time?.now_ms == null;
}

function timeOf([time]: readonly Time[]): { storeMs: number; correction: number } {
  return { storeMs: Number(time?.now_ms), correction: Number(time?.correction) };
}

function throwPawlError(error: unknown): never {
  throw toPawlError(error);
}
