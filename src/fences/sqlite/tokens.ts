import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle, SqlStatements } from '../../adapters/sql.ts';
import type { Resolved } from '../../callbacks/resolved.ts';
import { checkFormat } from '../../database/format.ts';
import { checkResource } from '../../database/resource-name.ts';
import { firstText } from '../../database/sql.ts';
import { definitionOf, isDropped } from '../../database/sqlite.ts';
import { FenceBusyError } from '../../errors/fence-errors.ts';
import { type Check, type Checks, tokenOf } from '../bearer.ts';
import { acceptsStatements, recordFenceCall } from '../fence-calls.ts';
import { warnAndWait } from '../guard-problems.ts';
import { warnOfLostTokens } from '../proof.ts';
import { checkFenceTable, DEFAULT_TABLE, firstToken, outsideTransaction, unconfirmed } from '../sql.ts';
import { type Steps, sqlTransaction } from '../sql-transaction.ts';
import { staleToken } from '../stale-token.ts';
import { guardTables } from './guard-tables.ts';
import { fenceTable, writeLockStatement } from './table.ts';
import { vanishedGuardsAsync } from './vanished-guards.ts';

/** Checks tokens in one table of SQLite, through a library whose transactions are asynchronous. */
export class SqliteTokens {
  readonly #table: string;
  #isPrepared = false;
  /** Whether this fence has committed a token. From then on, the table is never empty. */
  #hasStored = false;
  #hasLookedForGuards = false;

  /** @throws FenceUsageError if the name of the table is invalid */
  constructor({ table = DEFAULT_TABLE }: { readonly table?: string }) {
    checkFenceTable(table);
    this.#table = table;
  }

  async transaction<T>(
    handle: SqlHandle,
    checks: Checks,
    callback: (tx: unknown) => T,
  ): Promise<Resolved<T>> {
    const { carried } = guardTables(this.#table);
    const clear = `DELETE FROM "${carried}"`;
    let isGuarded = false;
    const steps: Steps = {
      prepare: async () => {
        if (!this.#isPrepared) await this.#prepare(handle);
        this.#isPrepared = true;
      },
      // SQLite itself gives up after its busy timeout.
      wouldWait: async () => false,
      check: async (inside) => {
        await this.#reserve(inside, checks[0].resource);
        for (const check of checks) await this.#check(inside, check);
        isGuarded = (await inside.rows(definitionOf(carried))).length > 0;
        if (!isGuarded) return;
        const names = checks.map(({ resource }) => textValue(resource)).join(', ');
        await inside.change(
          `INSERT INTO "${carried}" (resource, token) SELECT resource, token FROM ${this.#table} WHERE resource IN (${names})`,
        );
      },
      isFatal: mayHaveRolledBack,
      finish: async (inside) => {
        // The library's hooks may still write to a guarded table.
        const isLast = isGuarded && inside.sendPast === undefined;
        await inside.change(isLast ? clear : 'SAVEPOINT pawl_fence');
      },
      beforeCommit: async (send) => isGuarded && send(clear),
    };
    const result = await sqlTransaction(handle, steps, checks, callback);
    this.#hasStored = true;
    return result;
  }

  /** Checks the tokens in a transaction that is open. A table that this creates is part of the transaction. */
  async fence(handle: SqlHandle, checks: Checks): Promise<void> {
    if (handle.inTransaction !== true) throw outsideTransaction(checks[0].resource);
    const isOpen = async () => (handle.mayHaveEnded ? !(await isIdle(handle)) : acceptsStatements(handle));
    recordFenceCall('sqlite', checks, { owner: handle.owner, isOpen });
    if (handle.mayHaveEnded && !(await isOpen())) throw outsideTransaction(checks[0].resource);
    if (!this.#isPrepared) {
      // The table may be missing. The next statements report all other errors.
      await handle.change(writeLockStatement(this.#table)).catch(() => {});
      await this.#prepare(handle);
    }
    await this.#reserve(handle, checks[0].resource);
    for (const check of checks) await this.#check(handle, check);
  }

  /** Locks the database for other writers, and notices if somebody has emptied or dropped the table. */
  async #reserve(client: SqlStatements, resource: string): Promise<void> {
    const table = this.#table;
    try {
      await client.change(writeLockStatement(table));
    } catch (error) {
      if (!isDropped(table, error)) throw orBusy(resource, error);
      await this.#prepare(client);
      warnOfLostTokens(`The table ${table}`);
    }
    if (!this.#hasLookedForGuards) await warnAndWait(await vanishedGuardsAsync(client, table));
    this.#hasLookedForGuards = true;
    if (!this.#hasStored) return;
    const state = firstText(
      table,
      await client.rows(`SELECT 'rows ' || EXISTS (SELECT 1 FROM ${table}) AS state`),
    );
    if (state === 'rows 0') warnOfLostTokens(`The table ${table}`);
  }

  async #prepare(client: SqlStatements): Promise<void> {
    const table = this.#table;
    await client.change(fenceTable(table)).catch((error) => Promise.reject(orBusy(table, error)));
    checkFormat(table, firstText(table, await client.rows(definitionOf(table))) ?? '');
  }

  async #check(client: SqlStatements, { resource, bearer }: Check): Promise<void> {
    checkResource(resource);
    const [table, name, token] = [this.#table, textValue(resource), tokenOf(resource, bearer)];
    // The row with the empty name stores the lowest token that `forget` still allows.
    await client
      .change(`INSERT INTO ${table} (resource, token) SELECT ${name}, ${token}
        WHERE EXISTS (SELECT 1 FROM ${table} WHERE resource = ${name}) OR NOT EXISTS (SELECT 1 FROM ${table} WHERE resource = '' AND token > ${token})
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token > token`)
      .catch((error) => Promise.reject(orBusy(resource, error)));
    const text = `SELECT CAST(token AS TEXT) AS highest FROM ${table} WHERE resource IN (${name}, '') ORDER BY resource DESC LIMIT 1`;
    const highest = firstToken(resource, await client.rows(text));
    if (highest === undefined || highest < token) throw unconfirmed(resource);
    if (highest > token) throw staleToken(resource, bearer, token, highest);
  }
}

/** Whether no transaction is open. Inside one, `BEGIN` fails. */
function isIdle(client: SqlStatements): Promise<boolean> {
  return client.change('BEGIN').then(
    () => client.change('ROLLBACK').then(() => true),
    () => false,
  );
}

/** An SQL expression for `text` without characters that a library replaces. Unlike a blob, JSON works in every encoding of a database. */
function textValue(text: string): string {
  const escaped = text.replace(/\W/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
  return `(SELECT value FROM json_each('["${escaped}"]'))`;
}

/**
 * Any SQLite conflict may have rolled back the transaction, because the statement, the table or a trigger can specify ROLLBACK.
 * An ORM's own error, such as "not found", can't have.
 */
function mayHaveRolledBack(error: unknown): boolean {
  const { code, message } = databaseError(error);
  return /^$|^\d|sqlite/i.test(code) || /constraint/i.test(message);
}

function orBusy(resource: string, cause: unknown): unknown {
  const { code, message } = databaseError(cause);
  if (!/SQLITE_BUSY|database is locked/.test(`${code} ${message}`)) return cause;
  return new FenceBusyError(
    resource,
    `"${resource}" was busy with other writers. Try again, or set a longer timeout.`,
    { cause },
  );
}
