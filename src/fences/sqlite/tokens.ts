import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle, SqlStatements } from '../../adapters/sql.ts';
import { type Check, type Checks, checkResource, tokenOf } from '../bearer.ts';
import { FenceBusyError } from '../errors.ts';
import { checkFormat } from '../format.ts';
import { checkFenceTable, DEFAULT_TABLE, firstText, firstToken, outsideTransaction } from '../sql.ts';
import { type Steps, sqlTransaction } from '../sql-transaction.ts';
import { staleToken } from '../stale-token.ts';
import { definitionOf, fenceTable, reservation } from './client.ts';
import { guardTables } from './guard-tables.ts';

/** Checks tokens in one table of SQLite, through a library whose transactions are asynchronous. */
export class SqliteTokens {
  readonly #table: string;
  #isPrepared = false;

  /** @throws FenceUsageError if the name of the table is invalid */
  constructor({ table = DEFAULT_TABLE }: { readonly table?: string }) {
    checkFenceTable(table);
    this.#table = table;
  }

  transaction<T>(handle: SqlHandle, checks: Checks, work: (tx: unknown) => T): Promise<Awaited<T>> {
    const { carried } = guardTables(this.#table);
    let isGuarded = false;
    const steps: Steps = {
      prepare: async () => {
        if (!this.#isPrepared) await this.#prepare(handle);
        this.#isPrepared = true;
      },
      // SQLite itself gives up after its busy timeout.
      wouldWait: async () => false,
      check: async (inside) => {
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
        await inside.change(isGuarded ? `DELETE FROM "${carried}"` : 'SAVEPOINT pawl_fence');
      },
    };
    return sqlTransaction(handle, steps, checks, work);
  }

  /** Checks the tokens in a transaction that is open. A table that this creates is part of the transaction. */
  async fence(handle: SqlHandle, checks: Checks): Promise<void> {
    if (handle.inTransaction !== true || (handle.mayHaveEnded && (await isIdle(handle))))
      throw outsideTransaction(checks[0].resource);
    if (!this.#isPrepared) {
      // The table may be missing. The next statements report all other errors.
      await handle.change(reservation(this.#table)).catch(() => {});
      await this.#prepare(handle);
    }
    for (const check of checks) await this.#check(handle, check);
  }

  async #prepare(client: SqlStatements): Promise<void> {
    const table = this.#table;
    await client.change(fenceTable(table)).catch((error) => Promise.reject(orBusy(table, error)));
    checkFormat(table, firstText(table, await client.rows(definitionOf(table))) ?? '');
  }

  async #check(client: SqlStatements, { resource, bearer }: Check): Promise<void> {
    checkResource(resource);
    const [table, name, token] = [this.#table, textValue(resource), tokenOf(resource, bearer)];
    // A write comes first, because it locks the database for other writers. The row with the empty name stores the lowest token
    // that `forget` still allows.
    await client
      .change(`INSERT INTO ${table} (resource, token) SELECT ${name}, ${token}
        WHERE EXISTS (SELECT 1 FROM ${table} WHERE resource = ${name}) OR NOT EXISTS (SELECT 1 FROM ${table} WHERE resource = '' AND token > ${token})
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token > token`)
      .catch((error) => Promise.reject(orBusy(resource, error)));
    const text = `SELECT CAST(token AS TEXT) AS highest FROM ${table} WHERE resource IN (${name}, '') ORDER BY resource DESC LIMIT 1`;
    const highest = firstToken(resource, await client.rows(text));
    if (highest !== token) throw staleToken(resource, bearer, token, highest ?? 0n);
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

/** Any conflict rolls back if the statement, the table or a trigger says ROLLBACK. An ORM's own error, such as "not found", does not. */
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
