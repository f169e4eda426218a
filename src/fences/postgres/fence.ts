import { parseToken, type Token } from '../../token.ts';
import {
  type Bearer,
  type BearerRules,
  type Claim,
  checkResource,
  checkRules,
  checkToken,
  claimOf,
} from '../bearer.ts';
import { FenceUsageError, StaleTokenError, TokenJumpError } from '../errors.ts';
import { outsideTransaction } from '../sql.ts';
import {
  type ConnectionOf,
  checkSchema,
  checkText,
  commitFailure,
  connectionFor,
  databaseError,
  failureBeforeCommit,
  isPool,
  literal,
  type PostgresClient,
  type PostgresConnection,
  type PostgresPool,
  rowsOf,
  textValue,
} from './client.ts';
import { DEFAULT_SCHEMA, JUMP, prepareSchema, STALE } from './schema.ts';

export interface PostgresFenceOptions extends BearerRules {
  /**
   * The schema for the tables of the fence. The fence creates it. Its name has at most 40 lower-case letters, digits and `_`.
   * Default: `pawl_fence`.
   */
  readonly schema?: string;
}

/** A fence that stores its tokens in the same database as your data. So one transaction checks the token and writes. */
export interface PostgresFence {
  /**
   * Checks the token inside your own transaction, in one round trip. Call this before the first read or write, best right after
   * `BEGIN`. If the fence refuses the token, Postgres commits nothing, even if you ignore the error.
   *
   * Holders with another token wait until the transaction ends. So Postgres ends your transaction if its connection is idle for
   * longer than the lease had left.
   *
   * @param tx the connection with the open transaction
   * @throws StaleTokenError, MissingTokenError, InvalidTokenError, InvalidSequencerError, TokenJumpError; FenceUsageError outside
   *   a transaction; errors of the database
   */
  fenced(tx: PostgresClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Starts a transaction and checks the token, in one round trip. Use this instead of `BEGIN`. Commit or roll back yourself. If
   * this throws an error, it has already rolled back.
   *
   * @param client a connection, not a pool
   * @throws as {@link fenced}
   */
  begin(client: PostgresClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Stores the token. From then on, the fence refuses lower tokens. Call this before you first read the data (S8): then no
   * earlier holder can write after your read. Inside a transaction, the token is stored only if the transaction commits.
   *
   * @param client a connection or a pool
   * @throws as {@link fenced}
   */
  raise(client: PostgresClient, resource: string, bearer: Bearer): Promise<void>;
  /**
   * Starts a transaction, checks the token, runs `effect`, and commits. Rolls back after an error. The check needs no extra round
   * trip.
   *
   * @param db a pool, or a connection without an open transaction
   * @param effect must write on the connection that it gets
   * @returns what `effect` returns
   * @throws as {@link fenced}; FenceUsageError if `effect` ignored the error of a statement, or ended the transaction itself;
   *   TransactionEndedError if the connection ended before the commit, for example because it was idle for longer than the lease
   *   had left
   */
  transaction<D extends PostgresPool | PostgresConnection, T>(
    db: D,
    resource: string,
    bearer: Bearer,
    effect: (client: ConnectionOf<D>) => T,
  ): Promise<Awaited<T>>;
  /**
   * Deletes the stored tokens that are lower than `below`, to save space. From then on, the fence refuses all tokens lower than
   * `below`, for every resource. A stored token that a transaction is using stays until the next call.
   *
   * @param client a connection or a pool. Its user needs the right to `DELETE` from the fence's table `token`.
   * @param below the result of `pawl.oldestToken()`. A higher value could lock out present holders.
   * @returns the number of deleted tokens
   * @throws InvalidTokenError; errors of the database
   */
  forget(client: PostgresClient, below: Token): Promise<number>;
  /**
   * Creates the tables and functions of the fence. Otherwise the first use creates them. Call this as another database user if
   * the user of your program has no right to create them.
   *
   * @throws FenceVersionError if a newer version of Pawl created them
   */
  migrate(client: PostgresClient): Promise<void>;
}

/** These statements fail outside a transaction. Inside a transaction, they change nothing. */
const IN_TRANSACTION = 'SAVEPOINT pawl_fence; RELEASE SAVEPOINT pawl_fence; ';
/** At a higher isolation level, the transaction could read data from before the check of the token. */
const BEGIN = 'BEGIN ISOLATION LEVEL READ COMMITTED; ';
/** If the transaction has already ended, COMMIT alone would not fail. The SAVEPOINT does. */
const COMMIT = 'SAVEPOINT pawl_fence; COMMIT';
const NO_TRANSACTION = '25P01';
/** SQLSTATE: an earlier statement of the transaction has failed. */
const FAILED = '25P02';
/** SQLSTATE: the name of the resource is too long for the index of the table. */
const TOO_LONG = '54000';
/** SQLSTATEs: the fence's schema or function does not exist, because the transaction that created it was rolled back. */
const NOT_THERE = new Set(['3F000', '42883']);

/** The SQL statement that checks a token, with the values that it contains. */
interface Call extends Claim {
  readonly resource: string;
  readonly text: string;
}

/** Creates a fence for data in Postgres 12 or newer. @throws FenceUsageError if an option is invalid */
export function postgresFence(options: PostgresFenceOptions = {}): PostgresFence {
  const { schema = DEFAULT_SCHEMA } = options;
  checkSchema(schema);
  checkRules(options, { schema: 1 });
  let ready = false;

  const prepare = async (client: PostgresClient): Promise<void> => {
    ready = (await prepareSchema(client, schema)) === 'for good';
  };

  // Keep the last statement, because most writes have the same resource and token as the write before.
  let last: Call | undefined;
  const callOf = (resource: string, bearer: Bearer): Call => {
    const isOther = last === undefined || resource !== last.resource;
    if (isOther) {
      checkResource(resource);
      checkText(resource);
    }
    const { token, floor } = claimOf(resource, bearer, options);
    if (isOther || token !== last?.token || floor !== last.floor) {
      // Write the numbers as quoted strings. A cast or a default value would double the cost of the check.
      const given = floor === 0n ? `'${token}'` : `'${token}', '${floor}'`;
      last = { resource, token, floor, text: `CALL ${schema}.honour(${literal(resource)}, ${given})` };
    }
    return last;
  };

  /** Checks a token. @param before SQL statements that run before the check, in the same round trip */
  const honour = async (
    client: PostgresClient,
    resource: string,
    bearer: Bearer,
    before: string,
  ): Promise<void> => {
    const { token, text } = callOf(resource, bearer);
    try {
      await client.query(before + text);
    } catch (error) {
      const { code, detail } = databaseError(error) ?? { code: '', detail: '' };
      if (code === STALE) throw new StaleTokenError(resource, token, parseToken(detail) ?? 0n);
      if (code === JUMP) throw new TokenJumpError(resource, token, parseToken(detail));
      if (code === NO_TRANSACTION) throw outsideTransaction(resource);
      if (code === TOO_LONG) throw tooLong(resource, error);
      if (NOT_THERE.has(code)) ready = false;
      throw error;
    }
  };

  return {
    fenced: async (tx, resource, bearer) => {
      if (!ready) await prepare(tx);
      await honour(tx, resource, bearer, IN_TRANSACTION + idleLimit(bearer));
    },
    begin: async (client, resource, bearer) => {
      if (isPool(client)) throw onPool(resource);
      // Create the tables before the transaction starts, so that a rollback does not remove them.
      if (!ready) await prepare(client);
      try {
        await honour(client, resource, bearer, BEGIN + idleLimit(bearer));
      } catch (error) {
        await client.query('ROLLBACK').catch(() => {});
        throw error;
      }
    },
    raise: async (client, resource, bearer) => {
      if (!ready) await prepare(client);
      await honour(client, resource, bearer, '');
    },
    transaction: async <D extends PostgresPool | PostgresConnection, Result>(
      db: D,
      resource: string,
      bearer: Bearer,
      effect: (client: ConnectionOf<D>) => Result,
    ): Promise<Awaited<Result>> => {
      const { client, release } = await connectionFor(db, resource).catch((error) => {
        throw failureBeforeCommit(resource, error);
      });
      let broken = false;
      // If the connection breaks while no query runs, `pg` emits the event `error`. Without a listener, this would end the
      // process.
      let lost: Error | undefined;
      const onLost = (error: Error) => {
        // Keep the first error, because it says why the connection broke.
        lost ??= error;
      };
      client.on?.('error', onLost);
      try {
        if (!ready) await prepare(client);
        await honour(client, resource, bearer, BEGIN + idleLimit(bearer));
        const result = await effect(client);
        if (lost !== undefined) throw lost;
        await client.query(COMMIT).catch((cause) => {
          throw endedEarly(resource, cause);
        });
        return result;
      } catch (error) {
        // Without a transaction, ROLLBACK only causes a warning. If ROLLBACK fails, the connection is broken.
        await client.query('ROLLBACK').catch(() => {
          broken = true;
        });
        throw failureBeforeCommit(resource, error, lost);
      } finally {
        client.off?.('error', onLost);
        release(broken);
      }
    },
    forget: async (client, below) => {
      checkToken(schema, below);
      if (!ready) await prepare(client);
      await client.query(
        `INSERT INTO ${schema}.token AS t (resource, token) VALUES ('', '${below}')
         ON CONFLICT (resource) DO UPDATE SET token = greatest(t.token, excluded.token)`,
      );
      let [forgotten, after] = [0, ''];
      for (;;) {
        const answer = await client.query(forgetSome(schema, below, after));
        const [{ count, last } = { count: 0, last: null }] = rowsOf<{ count: number; last: string | null }>(
          answer,
        );
        if (last === null) return forgotten;
        forgotten += count;
        after = last;
      }
    },
    migrate: async (client) => {
      await prepareSchema(client, schema);
    },
  };
}

/** Deletes a batch of old rows. It starts after the last row of the previous batch, so each row is read only once. */
function forgetSome(schema: string, below: Token, after: string): string {
  return `WITH old AS (
      SELECT resource FROM ${schema}.token WHERE resource > ${textValue(after)} AND token < '${below}'
      ORDER BY resource LIMIT 5000 FOR UPDATE SKIP LOCKED
    ), gone AS (DELETE FROM ${schema}.token t USING old WHERE t.resource = old.resource)
    SELECT count(*)::int AS count, max(resource) AS last FROM old`;
}

function tooLong(resource: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    resource,
    'The name of the fenced resource is too long for an index of Postgres. Use at most 2,048 bytes.',
    { cause },
  );
}

function onPool(resource: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `A transaction on "${resource}" cannot start on a pool, which may run each statement on another connection. Pass a connection from pool.connect().`,
  );
}

/** Explains why a commit failed, if the effect has caused this. */
function endedEarly(resource: string, cause: unknown): unknown {
  const code = databaseError(cause)?.code;
  if (code === FAILED) {
    return new FenceUsageError(
      resource,
      `The transaction on "${resource}" was rolled back: one of its statements failed, and the effect hid the error.`,
      { cause },
    );
  }
  if (code !== NO_TRANSACTION) return commitFailure(resource, cause);
  return new FenceUsageError(
    resource,
    `The transaction on "${resource}" ended too early: the effect ran COMMIT or ROLLBACK. Its later writes were not fenced and stay. ` +
      'Do not use BEGIN, COMMIT and ROLLBACK in the effect. Use a SAVEPOINT for a part that may fail.',
    { cause, outcome: 'indefinite' },
  );
}

/*
 * If a holder stops in the middle of a transaction, its row stays locked, and the next holder waits. So Postgres ends the
 * transaction if its connection is idle for too long. This idle limit is the time that the lease had left.
 */

const SETTING = 'idle_in_transaction_session_timeout';
/**
 * The lowest and the highest idle limit, in ms. Even if the lease has almost ended, the transaction needs time for its round
 * trips.
 */
const SHORTEST_MS = 1000;
const LONGEST_MS = 2 ** 31 - 1;
/** The idle limit if the fence got only a token, and no lease, in ms. */
const USUAL_MS = 30_000;

/**
 * Returns the SQL statement that sets the idle limit of the present transaction. If the connection already has a lower limit,
 * that limit stays.
 */
export function idleLimit(bearer: Bearer): string {
  const remainingMs = typeof bearer === 'object' ? bearer?.remainingMs : undefined;
  const isKnown = typeof remainingMs === 'number' && !Number.isNaN(remainingMs);
  const ms = Math.min(Math.max(Math.ceil(isKnown ? remainingMs : USUAL_MS), SHORTEST_MS), LONGEST_MS);
  return (
    `SELECT set_config('${SETTING}', '${ms}', true) ` +
    `WHERE current_setting('${SETTING}')::interval NOT BETWEEN '1 ms' AND '${ms} ms'; `
  );
}
