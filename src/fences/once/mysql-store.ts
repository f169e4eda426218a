import type { MysqlDriver, OrmClient } from '../../adapters/list.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { preparingOnce } from '../../caches.ts';
import { FenceUsageError } from '../errors.ts';
import { checkFormat, formatComment } from '../format.ts';
import { despiteDeadlocks, mysqlHandle } from '../mysql/client.ts';
import { firstText, hex } from '../sql.ts';
import { checkOnceTable, checkOutsideTransaction, type OnceRow, stateOf } from './sql.ts';
import type { OnceStore, UnfinishedRun } from './store.ts';

/** Stores idempotency keys and their results in MySQL. */
export interface MysqlOnceStore extends OnceStore {
  /** Effects that started, but did not finish within `runMs`. They may have happened or not. */
  unfinished(): Promise<UnfinishedRun[]>;
  /** Deletes the records whose `keepMs` has passed. Call this regularly. */
  deleteExpired(): Promise<void>;
}

/** The time in ms since 1970, whatever the connection's time zone. */
const NOW = `TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000`;
/** InnoDB's longest key, in bytes. */
const LONGEST_KEY = 3072;

/**
 * Creates a store for `once` in a table of MySQL or MariaDB. The first use creates the table. All times come from the clock of the
 * database. A key has at most 3072 bytes.
 *
 * Pass a pool, an ORM, or a connection without an open transaction. If a transaction rolled back, the record would be lost,
 * although the effect has happened.
 *
 * @param options `table`: the name of the table, with or without a database. Default: `pawl_once`.
 * @throws FenceUsageError if the name of the table is invalid, or `db` is no client of MySQL
 */
export function mysqlOnceStore(
  db: MysqlDriver | OrmClient,
  { table = 'pawl_once' }: { readonly table?: string } = {},
): MysqlOnceStore {
  checkOnceTable(table);
  const client = mysqlHandle(table, db);
  checkOutsideTransaction(table, client);
  const prepare = preparingOnce(() => makeTable(client, table));

  const change = async (text: string): Promise<number> => {
    await prepare();
    return despiteDeadlocks(() => client.change(text));
  };
  /** Reads bytes as one column of hexadecimal text, which no library or character set changes. */
  const select = async (columns: readonly string[], where: string): Promise<string[][]> => {
    await prepare();
    const texts = columns.map((column) => `HEX(CAST(${column} AS BINARY))`);
    const rows = await client.rows(`SELECT CONCAT_WS(' ', ${texts}) AS fields FROM ${table} WHERE ${where}`);
    return rows.map((row) =>
      (firstText(table, [row]) ?? '').split(' ').map((digits) => Buffer.from(digits, 'hex').toString()),
    );
  };
  const look = async (key: string): Promise<OnceRow | undefined> => {
    const [row] = await select(['run', 'done', 'value', `(until_ms <= ${NOW}) IS TRUE`], `id = ${idOf(key)}`);
    const [run = '', done, value = '', over] = row ?? [];
    return row && { run, done: Number(done), value, over: Number(over) };
  };
  const ofRun = (key: string, run: string) => `id = ${idOf(key)} AND run = X'${hex(run)}' AND done = 0`;

  return {
    // Libraries hide what an upsert did, so each case has a statement of its own.
    async begin(key, run, options) {
      const started = `run = X'${hex(run)}', done = 0, value = '', until_ms = ${NOW} + ${Number(options.runMs)}`;
      for (;;) {
        if ((await change(`INSERT IGNORE INTO ${table} SET id = ${idOf(key)}, ${started}`)) > 0)
          return { state: 'begun', repeat: false };
        const row = await look(key);
        const found = stateOf(row, options);
        if (found !== undefined) return found;
        if (row === undefined) continue;
        const isOver = `id = ${idOf(key)} AND done = ${row.done} AND until_ms <= ${NOW}`;
        if ((await change(`UPDATE ${table} SET ${started} WHERE ${isOver}`)) > 0)
          return { state: 'begun', repeat: row.done === 0 };
      }
    },
    async finish(key, value, keepMs) {
      const until = keepMs === undefined ? 'NULL' : `${NOW} + ${Number(keepMs)}`;
      await change(`INSERT INTO ${table} (id, run, done, value, until_ms) VALUES (${idOf(key)}, '', 1, X'${hex(value)}', ${until})
        ON DUPLICATE KEY UPDATE value = IF(done, value, VALUES(value)), until_ms = IF(done, until_ms, ${until}), done = 1`);
      const row = await look(key);
      // With a very short `keepMs`, the record can be gone already.
      return row?.done === 1 ? (row.value ?? '') : value;
    },
    async forget(key, run) {
      await change(`DELETE FROM ${table} WHERE ${ofRun(key, run)}`);
    },
    async giveUp(key, run) {
      await change(`UPDATE ${table} SET until_ms = ${NOW} WHERE ${ofRun(key, run)}`);
    },
    async unfinished() {
      const rows = await select(['id', 'run'], `done = 0 AND until_ms <= ${NOW} ORDER BY id`);
      return rows.map(([key = '', run = '']) => ({ key, run }));
    },
    async deleteExpired() {
      await change(`DELETE FROM ${table} WHERE done = 1 AND until_ms <= ${NOW}`);
    },
  };
}

function idOf(key: string): string {
  const digits = hex(key);
  if (digits.length <= 2 * LONGEST_KEY) return `X'${digits}'`;
  throw new FenceUsageError(key, `A key can have at most ${LONGEST_KEY} bytes in MySQL.`);
}

/** `IF NOT EXISTS` alone would need the right to create, even if the table exists. */
async function makeTable(client: SqlStatements, table: string): Promise<void> {
  const [name, database] = table.split('.').reverse();
  const look = `SELECT CAST(table_comment AS CHAR) AS comment FROM information_schema.tables
    WHERE table_schema = ${database === undefined ? 'DATABASE()' : `'${database}'`} AND table_name = '${name}'`;
  const comment = firstText(table, await client.rows(look));
  if (comment !== undefined) {
    checkFormat(table, comment);
    return;
  }
  const create = `CREATE TABLE IF NOT EXISTS ${table}
    (id VARBINARY(${LONGEST_KEY}) PRIMARY KEY, run BLOB NOT NULL, done INT NOT NULL, value LONGBLOB NOT NULL, until_ms BIGINT)
    ENGINE = InnoDB ROW_FORMAT = DYNAMIC COMMENT = '${formatComment()}'`;
  await despiteDeadlocks(() => client.change(create));
}
