import { databaseError } from '../../adapters/errors.ts';
import type { RunOutside, SqlHandle, SqlStatements, SqlTransaction } from '../../adapters/sql.ts';
import { dropOldest } from '../../collections/caches.ts';
import { parseToken } from '../../tokens/token.ts';
import { type Check, type Checks, type Claim, checkResource, checkRules, claimOf } from '../bearer.ts';
import type { Commit } from '../commit.ts';
import { FenceUsageError, TokenJumpError, WriteUnknownError } from '../errors.ts';
import { answers, type FenceCall, fencedAbove, noteFenceCall } from '../fence-calls.ts';
import { checkIdleOptions, idleLimitMs } from '../idle-limit.ts';
import { warnOfLostTokens } from '../proof.ts';
import { firstText, outsideTransaction, rowsAfter, unconfirmed } from '../sql.ts';
import { type Steps, sqlTransaction } from '../sql-transaction.ts';
import { staleToken } from '../stale-token.ts';
import { endedEarly, rolledBack } from '../statement-guard.ts';
import { nested } from '../surrounding.ts';
import { block, checkSchema, checkText, DURABLY, textValue } from './client.ts';
import type { PostgresFenceOptions } from './fence.ts';
import { carryToken, JUMP, limitIdleTime, queueOf, STALE } from './procedures.ts';
import {
  DEFAULT_SCHEMA,
  hasFloor,
  type Installed,
  lacksRights,
  NOT_ALLOWED,
  prepareSchema,
} from './schema.ts';

/** This fails outside a transaction, and in one that has failed. COMMIT alone would not. */
const SAVEPOINT = 'SAVEPOINT pawl_fence';
const NO_TRANSACTION = '25P01';
/** SQLSTATE: an earlier statement of the transaction has failed. */
const FAILED = '25P02';
/** SQLSTATE: the name of the resource is too long for the index of the table. */
const TOO_LONG = '54000';
const LOCK_TIMEOUT = '55P03';
/** How long a transaction below `lease.fence` waits for a row, which its own caller may have locked. */
const NESTED_WAIT_MS = 1000;
/** SQLSTATEs: the fence's schema, table or procedure does not exist, because somebody has dropped it. */
const NOT_THERE = new Set(['3F000', '42P01', '42883']);
/** A setting of the transaction, in which a block leaves its answer. */
const ANSWER = 'pawl.answer';
const DROPPED = 'dropped';
/** A setting of the transaction, with one character for each lock of {@link markOf}. */
const MARKS = 'pawl.marks';
const MOST_MARKS = 32;

/**
 * The resources whose last commit got no answer, and may still be under way. Equal tokens share the fence's lock, so the next
 * transaction would read before that commit.
 */
const unsettled = new Set<string>();
const MOST_UNSETTLED = 10_000;

/** The statements of one check. */
interface Plan {
  readonly resource: string;
  readonly claim: Claim;
  /** Whether the check waits for a commit that got no answer. */
  readonly settles: boolean;
  /** Calls of procedures, and the rest of `SELECT`s. */
  readonly steps: readonly string[];
  /** The rest of a `SELECT` for the proof: the stored token, whether a transaction has locked it, and {@link hasFloor}. */
  proof(around?: (text: string) => string): string;
}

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

  async transaction<T>(handle: SqlHandle, checks: Checks, work: (tx: unknown) => T): Promise<Awaited<T>> {
    let isChecked = false;
    let isNested = false;
    const steps: Steps = {
      prepare: async () => {
        if (this.#installed?.isLasting) return;
        // The transaction of `lease.fence` may have created the tables, and the set-up would wait for it too.
        const fenced = await fencedAbove('postgres', checks, (call) => isOpen(handle, call));
        if (fenced !== undefined && (await this.#wouldWait(handle, fenced))) throw nested(fenced);
        await this.#prepare(handle);
      },
      wouldWait: (inside, resource) => this.#wouldWait(inside, resource),
      isOpen,
      limitWaiting: (inside) => {
        isNested = true;
        return inside.change(`SET LOCAL lock_timeout = ${NESTED_WAIT_MS}`);
      },
      interruption: (inside) => interruption(checks[0].resource, handle, inside),
      check: async (inside) => {
        await inside.surviveLoss?.(this.#idleMs(checks[0]));
        for (const check of checks) await this.#checkInOwn(inside, check, []);
        isChecked = true;
      },
      isFatal: () => false,
      finish: (inside, commit) => finish(checks[0].resource, inside, commit),
    };
    try {
      return await this.#despiteDrop(
        () => sqlTransaction(handle, steps, checks, work),
        () => !isChecked,
      );
    } catch (error) {
      if (error instanceof WriteUnknownError) for (const { resource } of checks) unsettled.add(resource);
      dropOldest(unsettled, MOST_UNSETTLED);
      throw isNested && databaseError(error).code === LOCK_TIMEOUT ? nested(checks[0].resource) : error;
    }
  }

  /** Checks the tokens in a transaction that is open. An error would end it, so a block first looks whether the fence exists. */
  async fence(handle: SqlHandle, checks: Checks, inStore?: RunOutside): Promise<void> {
    if (handle.inTransaction === false) throw outsideTransaction(checks[0].resource);
    // A transaction of PGlite does not show its database.
    const only = handle.isSingle && handle.inTransaction ? { isOpen: () => answers(handle) } : undefined;
    const mark = marking(noteFenceCall('postgres', checks, only));
    await handle.surviveLoss?.(this.#idleMs(checks[0]));
    const isUnsure = handle.inTransaction === undefined || handle.mayHaveEnded;
    const run = async (check: Check): Promise<boolean> => {
      // The store comes first, because the user's pool may have no free connection.
      await this.#prepare(
        handle,
        [inStore, handle.outside].filter((each) => each !== undefined),
      );
      const plan = this.#plan(check, true);
      const answer = (value: string) => `set_config('${ANSWER}', ${value}, true)`;
      const guarded =
        block(`IF to_regclass('${this.schema}.token') IS NULL THEN PERFORM ${answer(`'${DROPPED}'`)}; RETURN; END IF;
        PERFORM ${answer("''")}; ${mark} ${inBlock(plan.steps)} PERFORM ${plan.proof(answer)};`);
      const texts = isUnsure ? [SAVEPOINT, `RELEASE ${SAVEPOINT}`, guarded] : [guarded];
      const state = await this.#ask(
        handle,
        plan,
        texts,
        `concat(current_setting('${ANSWER}', true)) AS state`,
      );
      // The setting has ended with its transaction.
      if (state === '') throw outsideTransaction(check.resource);
      if (state === DROPPED) this.#noteLoss();
      else this.#confirm(plan, state, true);
      return state !== DROPPED;
    };
    for (const check of checks)
      if (!(await run(check)) && !(await run(check))) throw unconfirmed(check.resource);
  }

  async begin(connection: SqlHandle, check: Check): Promise<void> {
    await connection.surviveLoss?.(this.#idleMs(check));
    const script = (texts: readonly string[]) => connection.change(texts.join('; '));
    await this.#despiteDrop(async () => {
      // Create the tables before the transaction starts, so that a rollback does not remove them.
      await this.#prepare(connection);
      try {
        // At a higher isolation level, the transaction could read data from before the check.
        await this.#checkInOwn({ ...connection, script }, check, ['BEGIN ISOLATION LEVEL READ COMMITTED']);
      } catch (error) {
        await connection.change('ROLLBACK').catch(() => {});
        throw error;
      }
    });
  }

  raise(client: SqlHandle, check: Check): Promise<void> {
    return this.#despiteDrop(async () => {
      await this.#prepare(client);
      const plan = this.#plan(check, false);
      const durable = block(`${inBlock(plan.steps)} PERFORM ${DURABLY};`);
      this.#confirm(plan, await this.#ask(client, plan, [durable], plan.proof()), false);
    });
  }

  async #wouldWait(client: SqlStatements, resource: string): Promise<boolean> {
    // The lock is given back at once. Keeping it could deadlock two transactions that go on to take it exclusively.
    const queue = queueOf(this.schema, textValue(resource));
    const text = `SELECT CASE WHEN pg_try_advisory_lock_shared(${queue}) THEN concat('free ', pg_advisory_unlock_shared(${queue})) ELSE 'locked' END AS state`;
    return firstText(resource, await client.rows(text)) === 'locked';
  }

  async #prepare(client: SqlStatements, outside?: readonly RunOutside[]): Promise<void> {
    if (this.#installed?.isLasting !== true)
      this.#installed = await prepareSchema(client, this.schema, outside);
  }

  /** Runs `attempt` once more if somebody has dropped the fence, which it then creates. */
  async #despiteDrop<T>(attempt: () => Promise<T>, mayRepeat = () => true): Promise<T> {
    try {
      return await attempt();
    } catch (error) {
      if (!mayRepeat() || !NOT_THERE.has(databaseError(error).code)) throw error;
      this.#noteLoss();
      // Inside the user's transaction, the first error has ended it.
      return attempt().catch((second) =>
        Promise.reject(databaseError(second).code === FAILED ? error : second),
      );
    }
  }

  #noteLoss(): void {
    if (this.#installed?.isLasting) warnOfLostTokens(`The table ${this.schema}.token`);
    this.#installed = undefined;
  }

  #idleMs({ bearer }: Check): number {
    return idleLimitMs(bearer, this.#options);
  }

  /** @param before statements that run before the check, in the same round trip if the client can */
  async #checkInOwn(client: SqlStatements, check: Check, before: readonly string[]): Promise<void> {
    const plan = this.#plan(check, true);
    const texts = plan.steps.map((step) => (step.startsWith('CALL') ? step : `SELECT ${step}`));
    this.#confirm(plan, await this.#ask(client, plan, [...before, ...texts], plan.proof()), true);
  }

  #plan(check: Check, isInTransaction: boolean): Plan {
    const { resource, bearer } = check;
    checkResource(resource);
    checkText(resource);
    const claim = claimOf(resource, bearer, this.#options);
    const { schema } = this;
    const name = textValue(resource);
    // Write the numbers as quoted strings. A cast or a default value would double the cost of the check.
    const given = `${name}, '${claim.token}'`;
    const honour = `CALL ${schema}.honour(${given}${claim.floor === 0n ? '' : `, '${claim.floor}'`})`;
    // `honour` is quicker for a token that is already stored.
    const canAdmit = claim.floor === 0n && this.#installed?.canAdmit === true && given !== this.#last;
    this.#last = given;
    const idleMs = this.#idleMs(check);
    const limited = canAdmit
      ? [`CALL ${schema}.admit(${given}, '${idleMs}')`]
      : [limitIdleTime(idleMs), honour];
    const settling = unsettled.has(resource)
      ? [`concat(pg_advisory_xact_lock(${queueOf(schema, name)}))`]
      : [];
    // The procedures skip this until a guard is installed, but a restore brings guards without an installation.
    const carry = carryToken(schema, 'txid_current_if_assigned()', `'${claim.token}'`, 'resource');
    const state = `concat_ws(' ', token, txid_current_if_assigned() IS NOT NULL, ${hasFloor(schema)},
      CASE WHEN NOT guarded THEN length(${carry}) END)`;
    return {
      resource,
      claim,
      settles: settling.length > 0,
      steps: [...settling, ...(isInTransaction && this.#installed?.canLimitIdleTime ? limited : [honour])],
      proof: (around = String) => `${around(state)} AS state FROM ${schema}.token WHERE resource = ${name}`,
    };
  }

  /** Runs `texts`, and then selects `answer`. */
  async #ask(
    client: SqlStatements,
    plan: Plan,
    texts: readonly string[],
    answer: string,
  ): Promise<string | undefined> {
    const { resource, claim } = plan;
    try {
      const state = firstText(resource, await rowsAfter(client, texts, `SELECT ${answer}`));
      if (plan.settles) unsettled.delete(resource);
      return state;
    } catch (error) {
      const { code, detail } = databaseError(error);
      if (code === STALE) throw staleToken(resource, claim.bearer, claim.token, parseToken(detail) ?? 0n);
      if (code === JUMP) throw new TokenJumpError(resource, claim.token, parseToken(detail));
      if (code === NO_TRANSACTION) throw outsideTransaction(resource);
      if (code === TOO_LONG) throw tooLong(resource, error);
      if (code === NOT_ALLOWED) throw lacksRights(this.schema, error);
      throw error;
    }
  }

  /** A check has passed only if the database shows the token. Outside a transaction, a later holder may have come already. */
  #confirm({ resource, claim }: Plan, state: string | undefined, needsTransaction: boolean): void {
    const [stored, isLocked, floor] = state?.split(' ') ?? [];
    const highest = parseToken(stored);
    if (highest === undefined || highest < claim.token) throw unconfirmed(resource);
    if (highest > claim.token) throw staleToken(resource, claim.bearer, claim.token, highest);
    if (needsTransaction && isLocked !== 't') throw outsideTransaction(resource);
    if (floor === 'f' && this.#installed?.hasFloor) this.#noteLoss();
  }
}

/** The steps of a plan in PL/pgSQL. */
function inBlock(steps: readonly string[]): string {
  return steps.map((step) => (step.startsWith('CALL') ? `${step};` : `PERFORM ${step};`)).join(' ');
}

/** An advisory lock that only the transaction of one call of `lease.fence` takes. */
function markOf(id: string): string {
  return `hashtextextended('${id}', 0)`;
}

/** Takes the lock of {@link markOf}, but only for the first calls in a transaction, because the server's lock table is small. */
function marking(id: string): string {
  const marks = `concat(current_setting('${MARKS}', true))`;
  return `IF length(${marks}) < ${MOST_MARKS} THEN PERFORM set_config('${MARKS}', concat(${marks}, 'x'), true), pg_advisory_xact_lock(${markOf(id)}); END IF;`;
}

async function isOpen(client: SqlStatements, { id, check }: FenceCall): Promise<boolean> {
  const text = `SELECT concat('ended ', pg_try_advisory_xact_lock_shared(${markOf(id)})) AS state`;
  return firstText(check.resource, await client.rows(text)) === 'ended f';
}

/** The start of the transaction makes sure that a late signal does not reach the connection's next user. */
async function interruption(
  resource: string,
  handle: SqlHandle,
  inside: SqlStatements,
): Promise<() => Promise<unknown>> {
  const identity = (pid: string, start: string) => `md5(concat(${pid}, ' ', extract(epoch FROM ${start})))`;
  const own = firstText(
    resource,
    await inside.rows(`SELECT ${identity('pg_backend_pid()', 'now()')} AS state`),
  );
  return () =>
    handle.rows(`SELECT concat(pg_cancel_backend(pid)) AS state FROM pg_stat_activity
      WHERE ${identity('pid', 'xact_start')} = ${textValue(own ?? '')} AND state = 'active' AND query NOT ILIKE 'rollback%'`);
}

async function finish(resource: string, inside: SqlTransaction, commit: Commit): Promise<void> {
  if (inside.isWatched) return;
  try {
    await (inside.commitAfter === undefined
      ? inside.change(SAVEPOINT)
      : commit.answerTo(inside.commitAfter(SAVEPOINT)));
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
