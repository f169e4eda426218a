import { formatComment } from '../../database/format.ts';
import type { OpenRuns } from '../open-runs.ts';
import type { UnfinishedRun } from '../store.ts';
import { HASHED_NOTE, hashInNote, readNote } from './note.ts';
import { REVISION } from './table.ts';

/** An SQL condition for the finished records whose `run` still has an id, instead of `@` and their finish time. */
export const LACKS_FINISH_TIME = "done = 1 AND key <> '' AND run NOT LIKE '@%'";

type Value = string | number | null;
/** A statement's text, followed by its parameters. */
type Statement = [text: string, ...values: Value[]];

/** The statements that start, read and finish a run. */
interface RunStatements {
  /**
   * Parameters: key, run, note, runMs, takeOver (1 or 0). Returns the column `runs`, or no row if the operation may not start or
   * the marker is missing.
   */
  readonly begin: string;
  /** Parameter: key. Returns the columns of `OnceRow`. */
  readonly look: string;
  /**
   * Parameters: key, value, keepMs (NULL: forever). Returns the column `value`, or no row if there already was a result, or if the
   * plain statement would lose the run's hash.
   */
  readonly finish: string;
  /** Parameters: value, keepMs (NULL: forever), key, run. */
  readonly finishOverdue: string;
}

/** SQL statements with a `?` for each parameter. */
export interface OnceStatements {
  readonly create: string;
  /** An expression for the id of the marker. NULL if there is none. */
  readonly marker: string;
  /** Adds the marker, unless it exists. */
  readonly mark: string;
  /** For tables with or without the column `input_hash`. */
  readonly plain: RunStatements;
  /** For tables with that column. They fail on others. */
  readonly hashed: RunStatements;
  /** Parameters: key, run. */
  readonly forget: string;
  /** Parameters: note (NULL: unchanged), key, run. */
  readonly giveUp: string;
  /** @param locking a locking clause for the query that finds the rows */
  renew(runs: readonly UnfinishedRun[], runMs: number, locking?: string): Statement;
  /** Returns `key` and `run` of the runs that have less than `leftMs` left. */
  behind(runs: readonly UnfinishedRun[], leftMs: number): Statement;
  readonly unfinished: string;
  /** The rows without a result, with their key as JSON. It ends in its `WHERE` clause. */
  readonly open: string;
  /** Parameters: key, run. */
  readonly forgetOverdue: string;
  readonly deleteExpired: string;
  /** Sets the finish time to now in the records that lack one. */
  readonly backfillFinishTime: string;
  /** Parameter: the age in ms. */
  readonly deleteOlder: string;
}

/**
 * The SQL statements for SQLite and Postgres.
 *
 * @param now an SQL expression for the present time, in ms since 1970
 * @param randomId an SQL expression for a random text
 * @param keyJson an SQL expression for the key as JSON, because some versions of `node:sqlite` cut a text off at its first NUL
 * @param mayBegin a further SQL condition for `begin`
 */
export function onceStatements(
  table: string,
  now: string,
  randomId: string,
  keyJson: string,
  mayBegin = 'TRUE',
): OnceStatements {
  const marker = `(SELECT run FROM ${table} WHERE key = '')`;
  const endedMs = `CASE WHEN run LIKE '@%' THEN CAST(substr(run, 2) AS BIGINT) END`;
  const isOverdue = `done = 0 AND until <= ${now}`;
  const over = `CASE WHEN until <= ${now} THEN 1 ELSE 0 END AS over`;
  const keptHash = (ended: string) =>
    `CASE WHEN record.value LIKE ${HASHED_NOTE} THEN ${hashInNote('record.value')} || ${ended} END`;
  const forRuns = (isHashed: boolean): RunStatements => {
    const ifHashed = (text: string, otherwise = '') => (isHashed ? text : otherwise);
    return {
      begin: `INSERT INTO ${table} AS record (key, run, runs, done, value, until) SELECT ?, ?, 1, 0, ?, ${now} + ? WHERE ${marker} IS NOT NULL AND ${mayBegin}
      ON CONFLICT (key) DO UPDATE SET run = excluded.run, until = excluded.until, done = 0, value = excluded.value,
        runs = CASE WHEN record.done = 1 THEN 1 ELSE record.runs + 1 END${ifHashed(', input_hash = NULL')}
      WHERE record.until <= ${now} AND (record.done = 1 OR ? = 1)
      RETURNING runs`,
      look: `SELECT run, done, value, ${over}${ifHashed(', input_hash AS hash')} FROM ${table} WHERE key = ?`,
      finish: `INSERT INTO ${table} AS record (key, run, runs, done, value, until) VALUES (?, '@' || ${now}, 1, 1, ?, ${now} + ?)
      ON CONFLICT (key) DO UPDATE SET done = 1, run = excluded.run, value = excluded.value, until = excluded.until${ifHashed(`, input_hash = ${keptHash('excluded.run')}`)}
      WHERE record.done = 0${ifHashed('', ` AND (record.value IS NULL OR record.value NOT LIKE ${HASHED_NOTE})`)}
      RETURNING value`,
      // The subquery reads the clock once for both columns.
      finishOverdue: `UPDATE ${table} AS record SET done = 1, value = ?, until = ${now} + ?,
        ${ifHashed(`(run, input_hash) = (SELECT ended, ${keptHash('ended')} FROM (SELECT '@' || ${now} AS ended) AS clock)`, `run = '@' || ${now}`)}
      WHERE key = ? AND run = ? AND ${isOverdue}`,
    };
  };
  return {
    create: `CREATE TABLE IF NOT EXISTS ${table}
  (key TEXT PRIMARY KEY, run TEXT NOT NULL, runs INTEGER NOT NULL, done INTEGER NOT NULL, value TEXT, until BIGINT, input_hash TEXT /* ${formatComment(REVISION)} */)`,
    marker,
    mark: `INSERT INTO ${table} (key, run, runs, done) VALUES ('', ${randomId}, 0, 1) ON CONFLICT (key) DO NOTHING`,
    plain: forRuns(false),
    hashed: forRuns(true),
    forget: `DELETE FROM ${table} WHERE key = ? AND run = ? AND done = 0`,
    giveUp: `UPDATE ${table} SET until = ${now}, value = coalesce(?, value) WHERE key = ? AND run = ? AND done = 0`,
    renew(runs, runMs, locking = '') {
      const [where, ...values] = matchingRuns(runs);
      const found = `SELECT key FROM ${table} WHERE ${where} ${locking}`;
      return [`UPDATE ${table} SET until = ${now} + ? WHERE key IN (${found})`, runMs, ...values];
    },
    behind(runs, leftMs) {
      const [where, ...values] = matchingRuns(runs);
      return [`SELECT key, run FROM ${table} WHERE ${where} AND until < ${now} + ?`, ...values, leftMs];
    },
    unfinished: `SELECT key, run FROM ${table} WHERE ${isOverdue} ORDER BY key`,
    open: `SELECT ${keyJson} AS quoted, run, value, until, ${over} FROM ${table} WHERE done = 0`,
    forgetOverdue: `DELETE FROM ${table} WHERE key = ? AND run = ? AND ${isOverdue}`,
    // A subquery reads the clock once, instead of once for each row.
    deleteExpired: `DELETE FROM ${table} WHERE done = 1 AND until <= (SELECT ${now})`,
    backfillFinishTime: `UPDATE ${table} SET run = '@' || ${now} WHERE ${LACKS_FINISH_TIME}`,
    deleteOlder: `DELETE FROM ${table} WHERE CASE WHEN done = 1 THEN ${endedMs} END <= (SELECT ${now}) - ?`,
  };
}

/** A condition for the rows of these runs. Without the separate list of keys, SQLite would scan the table. */
function matchingRuns(runs: readonly UnfinishedRun[]): Statement {
  return [
    `key IN (${runs.map(() => '?')}) AND (key, run) IN (VALUES ${runs.map(() => '(?, ?)')}) AND done = 0`,
    ...runs.map(({ key }) => key),
    ...runs.flatMap(({ key, run }) => [key, run]),
  ];
}

export function addHashColumnSql(table: string): string {
  return `ALTER TABLE ${table} ADD COLUMN input_hash TEXT`;
}

/** Runs the statements of {@link OnceStatements}. */
export interface StatementRunner {
  rows(text: string, ...values: Value[]): unknown[] | Promise<unknown[]>;
  /** @returns the number of changed rows */
  change(text: string, ...values: Value[]): number | Promise<number>;
}

/** The runs without a result in SQLite or Postgres. */
export function openRunsIn(sql: OnceStatements, { rows, change }: StatementRunner): OpenRuns {
  type Row = { quoted: string; run: string; value: string | null; until: unknown; over: unknown };
  return {
    async find(key, limit) {
      const all = limit === undefined ? sql.open : `${sql.open} LIMIT ${limit}`;
      const found = await (key === undefined ? rows(all) : rows(`${sql.open} AND key = ?`, key));
      return (found as Row[]).map(({ quoted, run, value, until, over }) => ({
        key: JSON.parse(quoted),
        run,
        note: readNote(value),
        isOverdue: Number(over) === 1,
        untilMs: Number(until),
      }));
    },
    async finish({ key, run, note }, value, keepMs) {
      const { finishOverdue } = note.hash === undefined ? sql.plain : sql.hashed;
      return (await change(finishOverdue, value, keepMs ?? null, key, run)) > 0;
    },
    forget: async ({ key, run }) => (await change(sql.forgetOverdue, key, run)) > 0,
  };
}
