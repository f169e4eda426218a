import { databaseError } from '../../adapters/errors.ts';
import type { RunOutside, SqlHandle, SqlStatements, SqlTransaction } from '../../adapters/sql.ts';
import { parseToken } from '../../token.ts';
import { type Check, type Checks, checkResource, checkRules, claimOf } from '../bearer.ts';
import { FenceUsageError, TokenJumpError } from '../errors.ts';
import { checkIdleOptions, idleLimitMs } from '../idle-limit.ts';
import { firstText, outsideTransaction, runAll } from '../sql.ts';
import { type Steps, sqlTransaction } from '../sql-transaction.ts';
import { staleToken } from '../stale-token.ts';
import { endedEarly, rolledBack } from '../statement-guard.ts';
import { checkSchema, checkText, textValue } from './client.ts';
import type { PostgresFenceOptions } from './fence.ts';
import { JUMP, limitIdleTime, queueOf, STALE } from './procedures.ts';
import { DEFAULT_SCHEMA, type Installed, lacksRights, NOT_ALLOWED, prepareSchema } from './schema.ts';

/** This fails outside a transaction, and in one that has failed. COMMIT alone would not. */
const SAVEPOINT = 'SAVEPOINT pawl_fence';
const NO_TRANSACTION = '25P01';
/** SQLSTATE: an earlier statement of the transaction has failed. */
const FAILED = '25P02';
/** SQLSTATE: the name of the resource is too long for the index of the table. */
const TOO_LONG = '54000';
/** SQLSTATEs: the fence's schema or procedure does not exist, because somebody has dropped it. */
const NOT_THERE = new Set(['3F000', '42883']);

/** Checks tokens in one schema of Postgres, through any library. */
export class PostgresTokens {
  readonly schema: string;
  readonly #options: PostgresFenceOptions;
  #installed: Installed | undefined;
  /** The resource and token of the last check. */
  #last = '';

  /** @throws FenceUsageError if an option is invalid */
  constructor(options: PostgresFenceOptions) {
    checkRules(options, { schema: 1, maxIdleMs: 1 });
    checkIdleOptions(options);
    const { schema = DEFAULT_SCHEMA } = options;
    checkSchema(schema);
    this.schema = schema;
    this.#options = options;
  }

  transaction<T>(handle: SqlHandle, checks: Checks, work: (tx: unknown) => T): Promise<Awaited<T>> {
    const steps: Steps = {
      prepare: () => this.#prepare(handle),
      wouldWait: async (inside, resource) => {
        // The lock is given back at once. Keeping it could deadlock two transactions that go on to take it exclusively.
        const queue = queueOf(this.schema, textValue(resource));
        const text = `SELECT CASE WHEN pg_try_advisory_lock_shared(${queue}) THEN concat('free ', pg_advisory_unlock_shared(${queue})) ELSE 'locked' END AS state`;
        return firstText(resource, await inside.rows(text)) === 'locked';
      },
      check: async (inside) => {
        for (const check of checks) await this.#check(inside, check, []);
      },
      isFatal: () => false,
      finish: (inside, commit) => finish(checks[0].resource, inside, commit),
    };
    return sqlTransaction(handle, steps, checks, work);
  }

  /** Checks the tokens in a transaction that is open. */
  async fence(handle: SqlHandle, checks: Checks, inStore?: RunOutside): Promise<void> {
    if (handle.inTransaction === false) throw outsideTransaction(checks[0].resource);
    await handle.surviveLoss?.();
    // The store comes first, because the user's pool may have no free connection.
    await this.#prepare(
      handle,
      [inStore, handle.outside].filter((run) => run !== undefined),
    );
    for (const check of checks) await this.#check(handle, check, [SAVEPOINT, `RELEASE ${SAVEPOINT}`]);
  }

  async begin(connection: SqlHandle, check: Check): Promise<void> {
    await connection.surviveLoss?.();
    // Create the tables before the transaction starts, so that a rollback does not remove them.
    await this.#prepare(connection);
    try {
      // At a higher isolation level, the transaction could read data from before the check.
      const script = (texts: readonly string[]) => connection.change(texts.join('; '));
      await this.#check({ ...connection, script }, check, ['BEGIN ISOLATION LEVEL READ COMMITTED']);
    } catch (error) {
      await connection.change('ROLLBACK').catch(() => {});
      throw error;
    }
  }

  async raise(client: SqlHandle, check: Check): Promise<void> {
    await this.#prepare(client);
    await this.#check(client, check, [], false);
  }

  async #prepare(client: SqlStatements, outside?: readonly RunOutside[]): Promise<void> {
    if (this.#installed?.isLasting !== true)
      this.#installed = await prepareSchema(client, this.schema, outside);
  }

  /** @param before statements that run before the check, in the same round trip if the client can */
  async #check(client: SqlStatements, { resource, bearer }: Check, before: string[], limitsIdle = true) {
    checkResource(resource);
    checkText(resource);
    const { token, floor } = claimOf(resource, bearer, this.#options);
    const { schema } = this;
    const idleMs = idleLimitMs(bearer, this.#options);
    // Write the numbers as quoted strings. A cast or a default value would double the cost of the check.
    const given = `${textValue(resource)}, '${token}'`;
    const honour = `CALL ${schema}.honour(${given}${floor === 0n ? '' : `, '${floor}'`})`;
    // `honour` is quicker for a token that is already stored.
    const canAdmit = floor === 0n && this.#installed?.canAdmit === true && given !== this.#last;
    this.#last = given;
    const limited = canAdmit
      ? [`CALL ${schema}.admit(${given}, '${idleMs}')`]
      : [`SELECT ${limitIdleTime(idleMs)}`, honour];
    try {
      await runAll(client, [...before, ...(limitsIdle ? limited : [honour])]);
    } catch (error) {
      const { code, detail } = databaseError(error);
      if (code === STALE) throw staleToken(resource, bearer, token, parseToken(detail) ?? 0n);
      if (code === JUMP) throw new TokenJumpError(resource, token, parseToken(detail));
      if (code === NO_TRANSACTION) throw outsideTransaction(resource);
      if (code === TOO_LONG) throw tooLong(resource, error);
      if (code === NOT_ALLOWED) throw lacksRights(schema, error);
      if (NOT_THERE.has(code)) this.#installed = undefined;
      throw error;
    }
  }
}

async function finish(
  resource: string,
  inside: SqlTransaction,
  commit: (sent: Promise<unknown>) => Promise<void>,
) {
  if (inside.isWatched) return;
  try {
    await (inside.commitAfter === undefined
      ? inside.change(SAVEPOINT)
      : commit(inside.commitAfter(SAVEPOINT)));
  } catch (error) {
    const { code } = databaseError(error);
    if (code === FAILED) throw rolledBack(resource, error);
    throw code === NO_TRANSACTION ? endedEarly(resource, error) : error;
  }
}

function tooLong(resource: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    resource,
    'The name of the fenced resource is too long for an index of Postgres. Use at most 2,048 bytes.',
    { cause },
  );
}
