import type { Clock } from '../../runtime/clock.ts';
import { CLEANUP_TIMEOUT_MS, EXPIRY_BATCH_SIZE, type ExpirySearch } from '../expiry-feed.ts';
import { HUNG_AFTER_MS, withRepeat } from '../hung-renewal.ts';
import { boundsOf } from '../key-ranges.ts';
import { StoreClock } from '../store-clock.ts';
import type { Rows } from './connection.ts';
import type { PoolName } from './connections.ts';
import { type Database, transaction } from './database.ts';
import { idWithin } from './entries.ts';
import { BY_ID, bytes, idIn, WALL_MS } from './sql.ts';

/** Largest jump back of the server's clock that Pawl ignores, in ms. */
const CLOCK_TOLERANCE_MS = 1000;
/** The maximum number of sessions that one statement renews. */
const RENEWAL_BATCH_SIZE = 1000;

/** When a session was last renewed. The column of this name is unused. */
const RENEWED_MS = '(due_ms - ttl_ms)';
const IS_ALIVE = '(NOT ended AND due_ms > @now)';
/** The clock was set back after the last renewal. `@now` could be too old for this test, if the script has waited for a row. */
const IS_FROM_FUTURE = `(${RENEWED_MS} > ${WALL_MS} + @correction + ${CLOCK_TOLERANCE_MS})`;
export const IS_SURELY_ALIVE = `${IS_ALIVE} AND NOT ${IS_FROM_FUTURE}`;

interface Renewal {
  readonly ids: string[];
  readonly renewed: Promise<readonly string[]>;
}

/**
 * The sessions of the store. A session counts as ended only after an update of its row, which waits for the commits that depend on
 * it. So the engine that cleans up after a session finds everything that was committed for it.
 *
 * Rows are locked only by their ids, and so in one order.
 */
export class Sessions {
  readonly #database: Database;
  readonly #clock: Clock;
  readonly #storeClock: StoreClock;
  readonly #table: string;
  /** The renewal that has not begun yet. */
  #next: Renewal | undefined;
  #running: Promise<unknown> = Promise.resolve();

  constructor(database: Database, clock: Clock) {
    this.#database = database;
    this.#clock = clock;
    this.#storeClock = new StoreClock(clock);
    this.#table = `${database.tables.session} ${BY_ID}`;
  }

  /** @param onDue called if any session is due to be ended or cleaned up. */
  async open(id: string, ttlMs: number, onDue: () => void): Promise<boolean> {
    const ttl = Math.ceil(ttlMs);
    for (;;) {
      const [renewed = [], due = []] = await this.#database.run([
        `INSERT INTO ${this.#database.tables.session} (id, ended, ttl_ms, due_ms) VALUES (${bytes(id)}, FALSE, ${ttl}, @now + ${ttl})
          ON DUPLICATE KEY UPDATE ttl_ms = IF(${IS_ALIVE}, ${ttl}, ttl_ms), due_ms = IF(${IS_ALIVE}, @now + ${ttl}, due_ms)`,
        this.#renewedOf([id]),
        `SELECT 1 FROM ${this.#database.tables.session} WHERE due_ms <= @now LIMIT 1`,
      ]);
      if (due.length > 0) onDue();
      if (renewed.length > 0) return true;
      if ((await this.finish([id])).length > 0) return false;
    }
  }

  async keepAlive(ids: readonly string[]): Promise<ReadonlySet<string>> {
    const alive = new Set(ids);
    for (let left = ids; left.length > 0;) {
      const renewed = new Set(await this.#renew(left));
      const due = left.filter((id) => !renewed.has(id));
      if (due.length === 0) break;
      for (const id of await this.finish(due)) alive.delete(id);
      left = due.filter((id) => alive.has(id));
    }
    return alive;
  }

  /** Each renewal waits for the disk. So those that arrive in the meantime share the next one. */
  #renew(ids: readonly string[]): Promise<readonly string[]> {
    if (this.#next === undefined || this.#next.ids.length >= RENEWAL_BATCH_SIZE) {
      const all: string[] = [];
      const renewed = this.#running.then(async () => {
        if (this.#next?.ids === all) this.#next = undefined;
        const update = `UPDATE ${this.#table} SET due_ms = GREATEST(due_ms, @now + ttl_ms) WHERE ${idIn(all)} AND ${IS_ALIVE}`;
        const run = (poolName: PoolName) => this.#database.run([update, this.#renewedOf(all)], poolName);
        return idsOf(
          (await withRepeat(this.#clock, HUNG_AFTER_MS, run('renewals'), () => run('repeats')))[0],
        );
      });
      this.#next = { ids: all, renewed };
      this.#running = renewed.catch(() => {});
    }
    for (const id of ids) this.#next.ids.push(id);
    return this.#next.renewed;
  }

  #renewedOf(ids: readonly string[]): string {
    return `SELECT id FROM ${this.#table} WHERE ${idIn(ids)} AND NOT ended AND ${RENEWED_MS} >= @now`;
  }

  async timesLeft(ids: readonly string[]): Promise<ReadonlyMap<string, number>> {
    const select = `SELECT id, due_ms - @now FROM ${this.#table} WHERE ${idIn(ids)} AND ${IS_ALIVE}`;
    const [rows = []] = await this.#database.run([select]);
    return new Map(rows.map(([id = '', leftMs]) => [id, Number(leftMs)]));
  }

  async end(id: string): Promise<void> {
    await this.#database.run([this.#end(`${idIn([id])} AND NOT ended`, 0)]);
  }

  /** Runs queries, and compares the server's clock with this machine's. */
  readWithClock(queries: readonly string[]): Promise<Rows[]> {
    return this.#withClockCheck(
      () => [...queries],
      () => false,
    );
  }

  /** Ends those of the given sessions that have expired. @returns the given sessions that have ended or never existed. */
  async finish(ids: readonly string[]): Promise<readonly string[]> {
    const open = `${idIn(ids)} AND NOT ended`;
    const [left] = await this.#withClockCheck(
      (isDue) => [
        `UPDATE ${this.#table} SET due_ms = ${WALL_MS} + @correction + ttl_ms WHERE ${idIn(ids)} AND ${IS_FROM_FUTURE}`,
        this.#end(`${open} AND ${isDue}`, 0),
        `SELECT id, due_ms <= @now FROM ${this.#table} WHERE ${open}`,
      ],
      ([rows = []]) => rows.some(([, isDue]) => isDue === '1'),
    );
    const alive = new Set(idsOf(left));
    return ids.filter((id) => !alive.has(id));
  }

  /** Ends expired sessions, and claims ended ones for the cleanup. If there are none, this only reads. */
  async pollExpired(): Promise<ExpirySearch> {
    const { session } = this.#database.tables;
    const [dueRows, futureRows, next] = await this.#withClockCheck(
      () => [
        `SELECT id FROM ${session} WHERE due_ms <= @now ORDER BY due_ms LIMIT ${EXPIRY_BATCH_SIZE}`,
        `SELECT id FROM ${session} WHERE ${RENEWED_MS} > @now + ${CLOCK_TOLERANCE_MS} LIMIT ${RENEWAL_BATCH_SIZE}`,
        `SELECT due_ms - @now FROM ${session} WHERE due_ms > @now ORDER BY due_ms LIMIT 1`,
      ],
      () => false,
    );
    const [due, future] = [idsOf(dueRows), idsOf(futureRows)];
    const nextMs = next?.[0] === undefined ? undefined : Number(next[0][0]);
    if (future.length > 0) await this.finish(future);
    return { ended: due.length === 0 ? [] : await this.#claim(due), nextMs };
  }

  async #claim(ids: readonly string[]): Promise<readonly string[]> {
    const [taken] = await this.#withClockCheck(
      (isDue) =>
        transaction([
          `SELECT id FROM ${this.#table} WHERE ${idIn(ids)} AND ${isDue} FOR UPDATE`,
          this.#end(`${idIn(ids)} AND ${isDue}`, CLEANUP_TIMEOUT_MS),
        ]),
      () => true,
    );
    return idsOf(taken);
  }

  async forget(ids: readonly string[], unless: string | undefined): Promise<void> {
    await this.#database.run(this.#forget(ids, unless));
  }

  /** Ends a session and forgets it, with one flush. */
  async discard(id: string, unless: string): Promise<void> {
    await this.#database.run(
      transaction([this.#end(`${idIn([id])} AND NOT ended`, 0), ...this.#forget([id], unless)]),
    );
  }

  /** An ended session gets no new entries, and both statements run on one server. So they need no transaction. */
  #forget(ids: readonly string[], unless: string | undefined): string[] {
    const { entry, session } = this.#database.tables;
    const within = unless === undefined ? 'FALSE' : idWithin(boundsOf(unless, 1));
    return [
      `SELECT EXISTS (SELECT 1 FROM ${entry} WHERE ${within}) INTO @has_entries`,
      `DELETE ${session} FROM ${this.#table} WHERE ${idIn(ids)} AND ended AND NOT @has_entries`,
    ];
  }

  /** @param claimAfterMs the delay until an engine may claim these sessions for cleanup. */
  #end(where: string, claimAfterMs: number): string {
    return `UPDATE ${this.#table} SET ended = TRUE, ttl_ms = ${CLEANUP_TIMEOUT_MS}, due_ms = @now + ${claimAfterMs} WHERE ${where}`;
  }

  /**
   * Runs statements that may end sessions. See `store-clock.ts`.
   *
   * @param script builds the statements from an SQL condition for "this session has expired". The condition is false if the
   *   server's clock may have jumped forward, so that a jump doesn't end healthy sessions.
   * @param mustRepeat whether the results are useless if the clock may have jumped.
   */
  #withClockCheck(
    script: (isDue: string) => string[],
    mustRepeat: (results: Rows[]) => boolean,
  ): Promise<Rows[]> {
    const database = this.#database;
    return this.#storeClock.ask({
      async ask(latestMs) {
        const statements = script(`due_ms <= @now AND @now <= ${latestMs}`);
        const [time, ...results] = await database.run(['SELECT @now, @correction', ...statements]);
        const [storeMs = 0, correction = 0] = time?.[0]?.map(Number) ?? [];
        return {
          storeMs,
          correction,
          value: storeMs > latestMs && mustRepeat(results) ? undefined : results,
        };
      },
      correct: (correction, aheadMs) =>
        database.run([
          `UPDATE ${database.tables.meta} SET correction_ms = ${correction - aheadMs} WHERE correction_ms = ${correction}`,
        ]),
    });
  }
}

function idsOf(rows: Rows = []): string[] {
  return rows.map(([id = '']) => id);
}
