import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle, SqlStatements } from '../../adapters/sql.ts';
import { systemClock, within } from '../../clock.ts';
import { type Check, type Checks, checkResource, checkRules, claimOf, refusal } from '../bearer.ts';
import { FenceBusyError, FenceUsageError } from '../errors.ts';
import { checkFormat, formatComment } from '../format.ts';
import { checkIdleOptions, idleLimitMs } from '../idle-limit.ts';
import {
  checkFenceTable,
  DEFAULT_TABLE,
  firstText,
  firstToken,
  hex,
  outsideTransaction,
  textsOf,
} from '../sql.ts';
import { type Steps, sqlTransaction } from '../sql-transaction.ts';
import { staleToken } from '../stale-token.ts';
import { endedEarly } from '../statement-guard.ts';
import { DEADLOCK, despiteDeadlocks, LOCKED } from './client.ts';
import type { MysqlFenceOptions } from './fence.ts';

const NO_SUCH_TABLE = 1146;
const NO_SUCH_SAVEPOINT = 1305;
const NOT_PREPARABLE = 1295;
/** Error number: the transaction has read before the table was created. */
const TABLE_TOO_NEW = 1412;
/** Error numbers: the account lacks a right. */
const NOT_ALLOWED = [1044, 1142];
/** Error number: `NOWAIT` found the row locked. */
const NOT_WAITING = 3572;
/** Error numbers after which InnoDB has rolled back: a deadlock, a full lock table, and MariaDB's write conflict. */
const ROLLED_BACK = [DEADLOCK, 1206, 1020];
/** How long a transaction waits for another connection, in ms. All connections of a pool may be in transactions that wait. */
const OUTSIDE_LIMIT_MS = 4000;
const REPETITIONS = 5;
const LONGEST_NAME = 2048;
/** A savepoint ends with its transaction, so its release shows that this transaction is open. */
const SAVEPOINT = 'SAVEPOINT pawl_fence';
/*
 * MySQL has no idle limit for one transaction, only for the connection. The connection's own limit waits in a variable, and comes
 * back after the commit. Before the commit, a holder could stop without a limit.
 */
const OWN_LIMIT = 'CAST(COALESCE(@pawl_wait_timeout, @@wait_timeout) AS UNSIGNED)';
const RESET_IDLE_LIMIT = `SET wait_timeout = ${OWN_LIMIT}, @pawl_wait_timeout = NULL`;

/** The table, or its first row, is missing. */
class NotMigrated extends Error {}

/** Checks tokens in one table of MySQL or MariaDB, through any library. */
export class MysqlTokens {
  readonly table: string;
  readonly #options: MysqlFenceOptions;
  /** The errors that roll back a transaction on this server. Known after the first look at the table. */
  #fatal: readonly number[] | undefined;
  /** False for a client that prepares every statement, because MySQL cannot prepare SAVEPOINT. */
  #hasSavepoints = true;

  /** @throws FenceUsageError if an option is invalid */
  constructor(options: MysqlFenceOptions) {
    checkRules(options, { table: 1, maxIdleMs: 1 });
    checkIdleOptions(options);
    const { table = DEFAULT_TABLE } = options;
    checkFenceTable(table);
    this.table = table;
    this.#options = options;
  }

  /**
   * Creates the table between two attempts, because that would commit a transaction. Also retries after a deadlock in the check,
   * which can happen if several holders store the first token of a resource.
   */
  async transaction<T>(handle: SqlHandle, checks: Checks, work: (tx: unknown) => T): Promise<Awaited<T>> {
    for (let left = REPETITIONS; ; left -= 1) {
      let hasBegun = false;
      try {
        return await sqlTransaction(handle, this.#steps(checks), checks, (tx) => {
          hasBegun = true;
          return work(tx);
        });
      } catch (error) {
        if (hasBegun || left === 0) throw error;
        if (isNotMigrated(error)) await this.migrate(handle);
        else if (databaseError(error).errno !== DEADLOCK) throw error;
      }
    }
  }

  /** Checks the tokens in a transaction that is open. */
  async fence(handle: SqlHandle, checks: Checks): Promise<void> {
    const [{ resource }] = checks;
    if (handle.inTransaction === false) throw outsideTransaction(resource);
    if (handle.inTransaction === undefined || handle.mayHaveEnded) {
      await handle.change(SAVEPOINT);
      await release(handle, () => outsideTransaction(resource));
    }
    const { outside } = handle;
    for (const check of checks) {
      await this.raise(handle, check).catch(async (error) => {
        // If only the first row is missing, this transaction has locked its place.
        if (outside === undefined || databaseError(error).errno !== NO_SUCH_TABLE) throw error;
        if (!(await within(systemClock, OUTSIDE_LIMIT_MS, this.#create(outside))))
          throw notYetCreated(this.table);
        await this.raise(handle, check);
      });
    }
  }

  async raise(client: SqlStatements, { resource, bearer }: Check): Promise<void> {
    const { table } = this;
    const name = nameOf(resource);
    const claim = claimOf(resource, bearer, this.#options);
    const { token, floor } = claim;
    const stored = async (key: string, lock: string) =>
      firstToken(
        resource,
        await client.rows(
          `SELECT CAST(token AS CHAR) AS token FROM ${table} WHERE resource = ${key} ${lock}`,
        ),
      );
    if (this.#fatal === undefined) await this.checkFormat(client);
    const isNear = `AND (forgotten.token >= ${floor} OR EXISTS (SELECT 1 FROM ${table} known WHERE known.resource = ${name}))`;
    // The row with the empty name stores the lowest token that `forget` still allows. Each check locks this row, so `forget`
    // cannot run at the same time. Libraries hide what an upsert did, so the next statement reads it.
    await client
      .change(`INSERT INTO ${table} (resource, token) SELECT ${name}, ${token} FROM ${table} forgotten
        WHERE forgotten.resource = '' AND forgotten.token <= ${token} ${floor === 0n ? '' : isNear} LOCK IN SHARE MODE
        ON DUPLICATE KEY UPDATE token = IF(${table}.token BETWEEN ${floor} AND ${token}, ${token}, ${table}.token)`)
      .catch(async (error) => {
        const { errno } = databaseError(error);
        if (errno === NO_SUCH_TABLE || errno === TABLE_TOO_NEW) throw notMigrated(resource, table, error);
        if (NOT_ALLOWED.includes(errno)) throw lacksRights(table, error);
        throw errno === LOCKED ? kept(resource, error) : error;
      });
    const honoured = await stored(name, 'FOR UPDATE');
    if (honoured === token) return;
    const forgotten = await stored("''", 'LOCK IN SHARE MODE');
    if (forgotten === undefined) throw notMigrated(resource, table);
    const known =
      honoured !== undefined && honoured > token
        ? honoured
        : forgotten > token
          ? forgotten
          : (honoured ?? (forgotten || undefined));
    throw refusal(resource, claim, known) ?? staleToken(resource, claim.bearer, token, known ?? 0n);
  }

  /** @returns whether the table exists @throws FenceVersionError if a newer version of Pawl has changed it */
  async checkFormat(client: SqlStatements): Promise<boolean> {
    const { table } = this;
    // A query of `information_schema` would fix the transaction's snapshot, perhaps before the check of a further token.
    const rows = await client.rows(`SHOW CREATE TABLE ${table}`).catch((error) => {
      const { errno } = databaseError(error);
      if (errno !== NO_SUCH_TABLE) throw NOT_ALLOWED.includes(errno) ? lacksRights(table, error) : error;
    });
    if (rows === undefined) return false;
    checkFormat(table, textsOf(table, rows).join(' '));
    const setting = await client.rows('SELECT CAST(@@innodb_rollback_on_timeout + 0 AS CHAR) AS setting');
    this.#fatal = firstText(table, setting) === '0' ? ROLLED_BACK : [...ROLLED_BACK, LOCKED];
    return true;
  }

  /** `IF NOT EXISTS` alone would need the right to create, even if the table exists. */
  async migrate(client: SqlStatements): Promise<void> {
    await this.#create((text) => client.change(text), await this.checkFormat(client));
  }

  async #create(run: (text: string) => Promise<unknown>, exists = false): Promise<void> {
    const { table } = this;
    // The column for names has bytes, not text. MySQL ignores spaces at the end of texts, so two resources could share one row.
    const columns = `resource VARBINARY(${LONGEST_NAME}) PRIMARY KEY, token BIGINT NOT NULL`;
    // One statement, so that no check finds the table without its first row.
    const create = `CREATE TABLE IF NOT EXISTS ${table} (${columns}) ENGINE = InnoDB COMMENT = '${formatComment()}' SELECT '' AS resource, 0 AS token`;
    const text = exists ? `INSERT IGNORE INTO ${table} (resource, token) VALUES ('', 0)` : create;
    await despiteDeadlocks(() => run(text)).catch((error) => {
      throw NOT_ALLOWED.includes(databaseError(error).errno) ? lacksRights(table, error) : error;
    });
  }

  #steps(checks: Checks): Steps {
    const [{ resource, bearer }] = checks;
    return {
      wouldWait: (inside, name) =>
        inside.rows(`SELECT 1 FROM ${this.table} WHERE resource = ${nameOf(name)} FOR UPDATE NOWAIT`).then(
          () => false,
          (error) => [NOT_WAITING, LOCKED].includes(databaseError(error).errno),
        ),
      check: async (inside) => {
        const seconds = Math.ceil(idleLimitMs(bearer, this.#options) / 1000);
        await inside.change(
          `SET @pawl_wait_timeout = ${OWN_LIMIT}, wait_timeout = CAST(LEAST(${OWN_LIMIT}, ${seconds}) AS UNSIGNED)`,
        );
        for (const check of checks) await this.raise(inside, check);
        if (!this.#hasSavepoints) return;
        await inside.change(SAVEPOINT).catch((error) => {
          if (databaseError(error).errno !== NOT_PREPARABLE) throw error;
          this.#hasSavepoints = false;
        });
      },
      isFatal: (error) => (this.#fatal ?? ROLLED_BACK).includes(databaseError(error).errno),
      finish: async (inside, commit) => {
        // Either statement shows whether the connection has ended before the commit.
        await (this.#hasSavepoints
          ? release(inside, (cause) => endedEarly(resource, cause))
          : inside.change('DO 0'));
        await commit(inside.change('COMMIT'));
        // If this fails, the connection is broken, and the transaction is still committed.
        await inside.change(RESET_IDLE_LIMIT).catch(() => {});
      },
      abandon: async (inside) => {
        await inside.change('ROLLBACK').finally(() => inside.change(RESET_IDLE_LIMIT));
      },
    };
  }
}

async function release(client: SqlStatements, gone: (cause: unknown) => Error): Promise<void> {
  await client.change(`RELEASE ${SAVEPOINT}`).catch((error) => {
    throw databaseError(error).errno === NO_SUCH_SAVEPOINT ? gone(error) : error;
  });
}

function nameOf(resource: string): string {
  checkResource(resource);
  const digits = hex(resource);
  if (digits.length <= 2 * LONGEST_NAME) return `X'${digits}'`;
  throw new FenceUsageError(
    resource,
    `The name of a fenced resource can have at most ${LONGEST_NAME} bytes in MySQL.`,
  );
}

function isNotMigrated(error: unknown): boolean {
  return error instanceof FenceUsageError && error.cause instanceof NotMigrated;
}

function notMigrated(resource: string, table: string, cause?: unknown): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The table ${table} of the fences does not exist, or is not complete. Call mysqlFence().migrate(db) once, outside a transaction.`,
    { cause: new NotMigrated('The table or its first row is missing.', { cause }) },
  );
}

function notYetCreated(table: string): FenceBusyError {
  return new FenceBusyError(
    table,
    `The table ${table} of the fences does not exist, and no other connection has created it within ${OUTSIDE_LIMIT_MS} ms. ` +
      'Repeat the transaction, or call mysqlFence().migrate(db) at the start of your program.',
  );
}

function kept(resource: string, cause: unknown): FenceBusyError {
  const error = new FenceBusyError(
    resource,
    `Another transaction has kept the fence of "${resource}" for longer than innodb_lock_wait_timeout. Try again. ` +
      'If it stays busy, a holder has stopped inside its transaction: end its connection with KILL.',
    { cause },
  );
  // Programs repeat a transaction after this error number.
  return Object.assign(error, { errno: LOCKED });
}

function lacksRights(table: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    table,
    `The account may not create or use the table ${table} (${databaseError(cause).message}). Call mysqlFence().migrate with an account that may. ` +
      'Then grant SELECT, INSERT and UPDATE on the table.',
    { cause },
  );
}
