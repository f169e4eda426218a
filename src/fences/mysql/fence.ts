import { parseToken, type Token } from '../../token.ts';
import {
  type Bearer,
  type BearerRules,
  checkResource,
  checkRules,
  checkToken,
  claimOf,
  refusal,
} from '../bearer.ts';
import { FenceBusyError, FenceUsageError, StaleTokenError, WriteUnknownError } from '../errors.ts';
import { checkFenceTable, DEFAULT_TABLE, outsideTransaction } from '../sql.ts';
import {
  errorNumber,
  failureBeforeCommit,
  isAutocommit,
  isInTransaction,
  type MysqlClient,
  type MysqlHeader,
  type MysqlPool,
  type MysqlPoolConnection,
} from './client.ts';

export interface MysqlFenceOptions extends BearerRules {
  /** The table that stores the highest token of each resource. Its name has letters, digits and `_`. Default: `pawl_fence`. */
  readonly table?: string;
}

/** A fence that stores its tokens in the same database (InnoDB) as your data. So one transaction checks the token and writes. */
export interface MysqlFence {
  /**
   * Checks the token inside your own transaction, in one round trip. If this throws an error, roll back. Other holders wait until
   * the transaction ends.
   *
   * Call this before the first read or write. Otherwise the transaction may read data that is older than the check.
   *
   * @param tx the connection with the open transaction
   * @throws StaleTokenError, MissingTokenError, InvalidTokenError, InvalidSequencerError, TokenJumpError; FenceUsageError outside
   *   a transaction, or if the table does not exist; errors of the database
   */
  fenced(tx: MysqlClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Stores the token. From then on, the fence refuses lower tokens. Call this before you first read the data (S8): then no
   * earlier holder can write after your read. Inside a transaction, the token is stored only if the transaction commits.
   *
   * @param client a connection or a pool
   * @throws as {@link fenced}
   */
  raise(client: MysqlClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Starts a transaction, checks the token, runs `effect`, and commits. Rolls back after an error. Creates the table of the fence
   * if it does not exist.
   *
   * @param effect must write on the connection that it gets. If a deadlock or a statement ends the transaction early, the later
   *   writes of `effect` are rolled back too.
   * @returns what `effect` returns
   * @throws as {@link fenced}; FenceUsageError if the transaction ended early, and `effect` did not throw an error
   */
  transaction<C extends MysqlPoolConnection, T>(
    pool: MysqlPool<C>,
    resource: string,
    bearer: Bearer,
    effect: (connection: C) => T | Promise<T>,
  ): Promise<T>;
  /**
   * Deletes the stored tokens that are lower than `below`, to save space. From then on, the fence refuses all tokens lower than
   * `below`, for every resource. A stored token that a transaction is using stays until the next call.
   *
   * @param below the result of `pawl.oldestToken()`. A higher value could lock out present holders.
   * @returns the number of deleted tokens
   * @throws InvalidTokenError; FenceBusyError if a fenced transaction takes longer than a second; errors of the database
   */
  forget(pool: MysqlPool, below: Token): Promise<number>;
  /**
   * Creates the table if it does not exist. Do not call this inside a transaction, because MySQL would commit the transaction.
   */
  migrate(client: MysqlClient): Promise<void>;
}

const NO_SUCH_TABLE = 1146;
/** Error number: InnoDB has rolled back the transaction because of a deadlock. */
const DEADLOCK = 1213;
const NO_SUCH_SAVEPOINT = 1305;
/** Error number: the statement waited too long for a row that another transaction has locked. */
const LOCKED = 1205;
/*
 * Commits, and switches autocommit on again. Autocommit is off while the effect runs, because of deadlocks:
 *
 * After a deadlock, InnoDB ends the whole transaction, but only one statement reports an error. The effect may ignore this error.
 * With autocommit, its next statements would then commit one by one, without the fence. Without autocommit, they start a second
 * transaction. This one lacks the savepoint of the first transaction, so the fence rolls it back.
 */
const COMMIT_AND_AUTOCOMMIT = 'SET autocommit = 1';
const REPETITIONS = 5;
const LONGEST_NAME = 2048;

/** Creates a fence for data in MySQL or MariaDB. @throws FenceUsageError if an option is invalid */
export function mysqlFence(options: MysqlFenceOptions = {}): MysqlFence {
  const { table = DEFAULT_TABLE } = options;
  checkFenceTable(table);
  checkRules(options, { table: 1 });
  // The column for names has bytes, not text. MySQL ignores spaces at the end of texts, so two resources could share one row.
  const create = `CREATE TABLE IF NOT EXISTS ${table} (resource VARBINARY(${LONGEST_NAME}) PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB`;
  // The row with the empty name stores the lowest token that `forget` still allows. Each check of a token locks this row, so
  // `forget` cannot run at the same time.
  const createFirst = `INSERT IGNORE INTO ${table} (resource, token) VALUES ('', 0)`;
  // `ON DUPLICATE KEY UPDATE` cannot have a condition. So if the fence refuses the token, this writes the old token again, and
  // sets the insert id of the answer to 1. The row is locked in both cases.
  const honourSql = (condition: string, floor: string) => `INSERT INTO ${table} (resource, token)
    SELECT ?, ? FROM ${table} forgotten WHERE forgotten.resource = '' AND forgotten.token <= ? ${condition} LOCK IN SHARE MODE
    ON DUPLICATE KEY UPDATE token = IF(VALUES(token) >= ${table}.token ${floor}, VALUES(token), ${table}.token + LAST_INSERT_ID(1) - 1)`;
  const plainSql = honourSql('', '');
  const jumpSql = honourSql(
    `AND (forgotten.token >= ? OR EXISTS (SELECT 1 FROM ${table} known WHERE known.resource = ?))`,
    `AND ${table}.token >= ?`,
  );

  const migrate = async (client: MysqlClient): Promise<void> => {
    await client.query(create);
    await client.query(createFirst);
  };

  const highest = async (client: MysqlClient, name: Buffer, lock: string): Promise<Token | undefined> => {
    const sql = `SELECT CAST(token AS CHAR) AS token FROM ${table} WHERE resource = ? ${lock}`;
    const [rows] = await client.query(sql, [name]);
    return parseToken((rows as { token: string }[])[0]?.token);
  };

  /** Whether the table has the row with the empty name. Without this row, the fence would refuse every token. */
  const hasFirst = async (client: MysqlClient): Promise<boolean> => {
    const [rows] = await client.query(`SELECT 1 FROM ${table} WHERE resource = ''`);
    return (rows as unknown[]).length > 0;
  };

  const honour = async (client: MysqlClient, resource: string, bearer: Bearer): Promise<MysqlHeader> => {
    const name = nameOf(resource);
    const claim = claimOf(resource, bearer, options);
    const [token, floor] = [claim.token.toString(), claim.floor.toString()];
    const [answer] =
      claim.floor === 0n
        ? await query(client, resource, table, plainSql, [name, token, token])
        : await query(client, resource, table, jumpSql, [name, token, token, floor, name, floor]);
    const header = answer as MysqlHeader & { affectedRows: number };
    if (Number(header.insertId) === 0 && header.affectedRows > 0) return header;
    const honoured = await highest(client, name, 'FOR UPDATE');
    // Without the driver's flag FOUND_ROWS, MySQL reports 0 rows if the row already has this token. That is not a refusal.
    if (honoured === claim.token) return header;
    const forgotten = await highest(client, Buffer.alloc(0), 'LOCK IN SHARE MODE');
    if (forgotten === undefined && !(await hasFirst(client))) throw notMigrated(resource, table);
    const known = honoured === undefined || honoured < claim.token ? (forgotten ?? honoured) : honoured;
    throw refusal(resource, claim, known) ?? new StaleTokenError(resource, claim.token, known ?? 0n);
  };

  const forget = async (pool: MysqlPool, below: Token): Promise<number> => {
    checkToken(table, below);
    const connection = await pool.getConnection();
    let forgotten = 0;
    try {
      await connection.query('SET SESSION innodb_lock_wait_timeout = 1, autocommit = 1');
      const raise = `UPDATE ${table} SET token = GREATEST(token, ?) WHERE resource = ''`;
      await connection.query(raise, [below.toString()]).catch((cause) => {
        throw errorNumber(cause) === LOCKED ? busy(table, cause) : cause;
      });
      for (let after: Buffer = Buffer.alloc(0); ; ) {
        const find = `SELECT resource FROM ${table} WHERE resource > ? AND token < ? ORDER BY resource LIMIT 200`;
        const [rows] = await connection.query(find, [after, below.toString()]);
        const names = (rows as { resource: Buffer }[]).map((row) => row.resource);
        const last = names.at(-1);
        if (last === undefined) return forgotten;
        after = last;
        const remove = `DELETE FROM ${table} WHERE resource IN (?) AND token < ?`;
        // A transaction is using one of these rows, so they stay until the next call.
        const removed = await connection.query(remove, [names, below.toString()]).catch((error) => {
          if (errorNumber(error) !== LOCKED && errorNumber(error) !== DEADLOCK) throw error;
        });
        forgotten += (removed?.[0] as { affectedRows: number } | undefined)?.affectedRows ?? 0;
      }
    } finally {
      // This connection has changed settings, so the pool must not use it again.
      connection.destroy();
    }
  };

  return {
    migrate,
    forget,
    raise: async (client, resource, bearer) => {
      await honour(client, resource, bearer);
    },
    fenced: async (tx, resource, bearer) => {
      if (isInTransaction(await honour(tx, resource, bearer))) return;
      throw outsideTransaction(resource);
    },
    transaction: async (pool, resource, bearer, effect) => {
      const connection = await pool.getConnection().catch((error) => {
        throw failureBeforeCommit(resource, error);
      });
      let broken = false;
      let commit = 'COMMIT';
      try {
        const header = await begin(connection, () => honour(connection, resource, bearer), migrate);
        if (isAutocommit(header)) {
          await connection.query('SET autocommit = 0');
          commit = COMMIT_AND_AUTOCOMMIT;
        }
        await connection.query('SAVEPOINT pawl_fence');
        const result = await effect(connection);
        await connection.query('RELEASE SAVEPOINT pawl_fence').catch((cause) => {
          throw errorNumber(cause) === NO_SUCH_SAVEPOINT ? endedEarly(resource, cause) : cause;
        });
        await connection.query(commit).catch((cause) => {
          // Without an answer of MySQL, the transaction may be committed.
          const { sqlState = '08' } = cause as { sqlState?: string };
          throw sqlState.startsWith('08') ? new WriteUnknownError(resource, cause) : cause;
        });
        return result;
      } catch (error) {
        try {
          await connection.query('ROLLBACK');
          if (commit === COMMIT_AND_AUTOCOMMIT) await connection.query(commit);
        } catch {
          broken = true;
        }
        throw failureBeforeCommit(resource, error);
      } finally {
        if (broken) connection.destroy();
        else connection.release();
      }
    },
  };
}

/**
 * Starts a transaction and checks the token. Creates the table if it does not exist.
 *
 * Retries after a deadlock, which can happen if several holders store the first token of a resource. The retry is safe, because
 * the transaction has not written anything else yet.
 */
async function begin<C extends MysqlClient>(
  connection: C,
  honour: () => Promise<MysqlHeader>,
  migrate: (client: C) => Promise<void>,
): Promise<MysqlHeader> {
  for (let left = REPETITIONS; ; left -= 1) {
    await connection.query('START TRANSACTION');
    try {
      return await honour();
    } catch (error) {
      const missing = errorNumber(error instanceof Error ? error.cause : undefined) === NO_SUCH_TABLE;
      if (left === 0 || !(missing || errorNumber(error) === DEADLOCK)) throw error;
      await connection.query('ROLLBACK');
      if (missing) await migrate(connection);
    }
  }
}

async function query(
  client: MysqlClient,
  resource: string,
  table: string,
  sql: string,
  values: unknown[],
): Promise<[unknown, ...unknown[]]> {
  try {
    return await client.query(sql, values);
  } catch (cause) {
    if (errorNumber(cause) !== NO_SUCH_TABLE) throw cause;
    throw notMigrated(resource, table, cause);
  }
}

function notMigrated(
  resource: string,
  table: string,
  cause: unknown = Object.assign(new Error('its first row is missing'), { errno: NO_SUCH_TABLE }),
): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The table ${table} of the fences does not exist, or is not complete. Call migrate once, outside a transaction.`,
    { cause },
  );
}

function busy(table: string, cause: unknown): FenceBusyError {
  return new FenceBusyError(
    table,
    `Nothing was removed from ${table}: a fenced transaction took longer than a second. Try again when there is less load.`,
    { cause },
  );
}

function endedEarly(resource: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The transaction on "${resource}" ended too early: the database rolled it back, for example after a deadlock, or a statement committed it. ` +
      'Do not catch errors of statements in the effect. Repeat the whole transaction instead.',
    { cause, outcome: 'indefinite' },
  );
}

function nameOf(resource: string): Buffer {
  checkResource(resource);
  const name = Buffer.from(resource, 'utf8');
  if (name.length <= LONGEST_NAME) return name;
  throw new FenceUsageError(
    resource,
    `The name of a fenced resource can have at most ${LONGEST_NAME} bytes in MySQL.`,
  );
}
