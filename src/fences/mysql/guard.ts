import { has } from '../../adapters/adapter.ts';
import { databaseError } from '../../adapters/errors.ts';
import type { MysqlClient, MysqlPool } from '../../adapters/mysql2.ts';
import { warnOnce } from '../../runtime/warnings.ts';
import { FenceBusyError, FenceUsageError } from '../errors.ts';
import { checkColumns, checkLockTimeout, GUARD_OPTIONS, type GuardOptions, settingsOf } from '../guard.ts';
import { DEFAULT_TABLE } from '../sql.ts';
import { checkFenceOptions } from '../unknown-option.ts';
import { identifier, LOCKED, mysqlHandle } from './client.ts';
import { mysqlFence } from './fence.ts';
import {
  checkClient,
  checkGuardedFence,
  findTable,
  select,
  triggersOf,
  unlessMissing,
} from './guard-catalog.ts';
import {
  bytes,
  carryTrigger,
  createUnfencedTable,
  guardTriggers,
  mysqlTransaction,
  type Trigger,
  unfencedTable,
} from './guard-triggers.ts';
import { tableStatements } from './table.ts';
import { notedTable, noteGuard, vanishedGuards } from './vanished-guards.ts';

/** Options of `installGuard`. For several resources, `Resource` is `string[]`. */
export interface MysqlGuardOptions<Resource = string> extends GuardOptions<Resource> {
  /** The table where the fence stores its tokens. Default: `pawl_fence`. */
  readonly fenceTable?: string;
  /**
   * How long each step of the installation may wait for open transactions, in ms, rounded up to whole seconds. New transactions
   * must wait too. Default: 5,000.
   */
  readonly lockTimeoutMs?: number;
}

const LOCK_TIMEOUT_MS = 5000;
const COMMIT = 'COMMIT AND NO CHAIN NO RELEASE';
/** Error numbers: the account lacks a right, or with a binary log `SUPER`. */
const NOT_ALLOWED = [1044, 1142, 1227, 1419];

/**
 * Installs or changes the guard of a table. From then on, the guard records or refuses each written row without a current token,
 * from any program. While a guard changes, the old one stays until the new one works.
 *
 * Like all triggers of MySQL, the guard does not see `TRUNCATE`, or changes through a foreign key. It runs with the rights of the
 * account that installs it, so that account must stay. All writers of the table need Pawl 0.2 or newer.
 *
 * @param client a pool of `mysql2/promise`, or a connection without an open transaction
 * @throws FenceUsageError if there is no such table or column, or the account lacks a right; FenceBusyError after `lockTimeoutMs`
 */
export function installGuard(
  client: MysqlClient,
  options: MysqlGuardOptions<string | readonly string[]>,
): Promise<void>;
// `Parameters` takes the last overload, which must stay that of 0.2.0.
export function installGuard(client: MysqlClient, options: MysqlGuardOptions): Promise<void>;
export async function installGuard(
  client: MysqlClient,
  options: MysqlGuardOptions<string | readonly string[]>,
): Promise<void> {
  const { table, fenceTable, lockTimeoutMs } = checked(options);
  await changingGuards(client, table, lockTimeoutMs, async (connection) => {
    const { wanted, outdated, present, noting } = await plan(connection, options);
    await mysqlFence({ table: fenceTable }).migrate(connection);
    await connection.query(createUnfencedTable(fenceTable));
    for (const { name, create } of wanted) if (!present.includes(name)) await connection.query(create);
    for (const name of outdated) await connection.query(drop(name));
    for (const statement of [...noting, COMMIT]) await connection.query(statement);
  });
}

/** The statements of {@link installGuard}, with those that create the fence. This only reads the database. */
export async function guardStatements(
  client: MysqlClient,
  options: MysqlGuardOptions<string | readonly string[]>,
): Promise<string[]> {
  const { fenceTable } = checked(options);
  const { wanted, outdated, noting } = await plan(client, options);
  const creates = wanted.flatMap(({ name, create }) => [drop(name), create]);
  return [
    ...tableStatements(fenceTable),
    createUnfencedTable(fenceTable),
    ...creates,
    ...outdated.map(drop),
    ...noting,
  ];
}

/**
 * Removes the guard of a table, and the writes that it has recorded. Does nothing if the table has no guard.
 *
 * @throws FenceUsageError if there is no such table; FenceBusyError if a transaction keeps the table for 5 s
 */
export async function removeGuard(
  client: MysqlClient,
  options: { readonly table: string; readonly fenceTable?: string },
): Promise<void> {
  const { table, fenceTable = DEFAULT_TABLE } = options;
  checkFenceOptions(table, options, { table: 1, fenceTable: 1 });
  checkGuardedFence(fenceTable);
  await changingGuards(client, table, LOCK_TIMEOUT_MS, async (connection) => {
    const { name } = await findTable(connection, table);
    const triggers = await triggersOf(connection);
    const own = triggers.filter(({ on, mode }) => on === name && mode !== undefined);
    const rest = triggers.filter((each) => each.fenceTable === fenceTable && !own.includes(each));
    const tables = [unfencedTable(fenceTable), notedTable(fenceTable)];
    const forget = (each: string) =>
      connection.query(`DELETE FROM ${each} WHERE relation = ${bytes(name)}`).catch(unlessMissing);
    for (const trigger of own) await connection.query(drop(trigger.name));
    for (const each of tables) await forget(each);
    await connection.query(COMMIT);
    if (rest.some(({ mode }) => mode !== undefined)) return;
    // The warning about another table needs the note, and the trigger on the fence's table.
    const isLast = (await vanishedGuards(mysqlHandle(table, connection), fenceTable)).length === 0;
    if (isLast) for (const trigger of rest) await connection.query(drop(trigger.name));
    await connection.query(isLast ? `DROP TABLE IF EXISTS ${tables.join(', ')}` : COMMIT);
  });
}

function checked(options: MysqlGuardOptions<string | readonly string[]>) {
  const { table, fenceTable = DEFAULT_TABLE, lockTimeoutMs = LOCK_TIMEOUT_MS } = options;
  checkFenceOptions(table, options, { ...GUARD_OPTIONS, fenceTable: 1, lockTimeoutMs: 1 });
  checkGuardedFence(fenceTable);
  checkLockTimeout(table, lockTimeoutMs);
  return { table, fenceTable, lockTimeoutMs };
}

/** Compares the triggers that the guard needs with those that the database has. */
async function plan(
  client: MysqlClient,
  options: MysqlGuardOptions<string | readonly string[]>,
): Promise<{ wanted: Trigger[]; outdated: string[]; present: string[]; noting: string[] }> {
  const { table, fenceTable = DEFAULT_TABLE } = options;
  const settings = settingsOf(options);
  const found = await findTable(client, table);
  checkColumns(table, settings, found);
  if ([fenceTable, unfencedTable(fenceTable), notedTable(fenceTable)].includes(found.name))
    throw new FenceUsageError(table, `${table} belongs to the fence itself. Guard the tables of your data.`);
  if (found.engine !== 'InnoDB')
    throw new FenceUsageError(
      table,
      `${table} is stored in ${found.engine}, which cannot undo a refused write. Use InnoDB.`,
    );
  const triggers = await triggersOf(client);
  const isTaken = (name: string, on: string) => triggers.some((each) => each.name === name && each.on !== on);
  const target = { fenceTable, isMariadb: await checkServer(client, table), isTaken };
  const [carry, triggersOfGuard] = [carryTrigger(target), guardTriggers(target, found.name, settings)];
  const wanted = [carry, ...triggersOfGuard];
  const present = triggers.filter(({ on }) => on === found.name || on === fenceTable).map(({ name }) => name);
  const outdated = present.filter((name) => !wanted.some((each) => each.name === name));
  // Every guard ends with its trigger for DELETE.
  const noting = noteGuard(fenceTable, found.name, triggersOfGuard.at(-1)?.name ?? '', carry.name);
  return { wanted, present, outdated, noting };
}

/** @returns whether the server is MariaDB */
async function checkServer(client: MysqlClient, table: string): Promise<boolean> {
  const [[version = '', logged] = []] = await select(
    client,
    ['VERSION()', "IF(@@log_bin, @@global.binlog_format, '')"],
    '',
  );
  if (logged === 'STATEMENT') {
    throw new FenceUsageError(
      table,
      'With binlog_format STATEMENT, replicas would run the guard, and refuse every write. Set it to ROW.',
    );
  }
  if (version.includes('MariaDB')) return true;
  const setting =
    "(SELECT ENABLED FROM performance_schema.setup_consumers WHERE NAME = 'events_transactions_current')";
  const instrument = "(SELECT ENABLED FROM performance_schema.setup_instruments WHERE NAME = 'transaction')";
  const isOff = await select(client, [`CONCAT(${setting}, ${instrument})`], '').then(
    ([row]) => row?.[0] !== 'YESYES',
    () => false,
  );
  const isDenied = await client.query(mysqlTransaction('PS_CURRENT_THREAD_ID()')).then(
    () => false,
    () => true,
  );
  if (isOff || isDenied) {
    warnOnce(
      'PAWL_GUARD_LIMITED',
      'A guard cannot tell the transactions of this MySQL apart, so it accepts only writes in lease.transaction, and none after lease.fence. ' +
        'To accept those too, turn performance_schema on, and grant this account SELECT on performance_schema.events_transactions_current.',
    );
  }
  return false;
}

/** Runs `work` on one connection, after other changes of guards, and with a limit on each wait for a table. */
async function changingGuards(
  client: MysqlClient,
  table: string,
  lockTimeoutMs: number,
  work: (connection: MysqlClient) => Promise<void>,
): Promise<void> {
  checkClient(table, client);
  const borrowed = has<MysqlPool>(client, 'getConnection') ? await client.getConnection() : undefined;
  const connection = borrowed ?? client;
  const seconds = Math.max(1, Math.ceil(lockTimeoutMs / 1000));
  const turn = "LEFT(CONCAT('pawl guards ', DATABASE()), 64)";
  try {
    await connection.query(`SET @pawl_lock_wait = @@lock_wait_timeout, lock_wait_timeout = ${seconds}`);
    if (borrowed === undefined) await checkNoTransaction(connection, table);
    const [[hasTurn] = []] = await select(
      connection,
      [`GET_LOCK(COALESCE(${turn}, 'pawl'), ${seconds})`],
      '',
    );
    if (hasTurn !== '1') throw busy(table, seconds);
    await work(connection).finally(() =>
      connection.query(`DO RELEASE_LOCK(COALESCE(${turn}, 'pawl'))`).catch(() => {}),
    );
  } catch (error) {
    const { errno, message } = databaseError(error);
    if (errno === LOCKED) throw busy(table, seconds, error);
    if (!NOT_ALLOWED.includes(errno)) throw error;
    throw new FenceUsageError(
      table,
      `The account may not change the guard of ${table} (${message}). It needs TRIGGER, CREATE, DROP, SELECT, INSERT, UPDATE and DELETE. ` +
        'With a binary log, it also needs SUPER, unless log_bin_trust_function_creators is on.',
      { cause: error },
    );
  } finally {
    // This fails only if the connection is broken.
    await connection.query('SET lock_wait_timeout = CAST(@pawl_lock_wait AS UNSIGNED)').catch(() => {});
    borrowed?.release();
  }
}

/** The flag of MySQL's protocol for an open transaction. */
const IN_TRANSACTION = 1;

/** MySQL would commit the transaction. */
async function checkNoTransaction(connection: MysqlClient, table: string): Promise<void> {
  const [answer] = await connection.query('DO 0');
  if ((Number((answer as { serverStatus?: number }).serverStatus) & IN_TRANSACTION) === 0) return;
  throw new FenceUsageError(
    table,
    'You cannot change a guard inside a transaction. End the transaction first.',
  );
}

function busy(table: string, seconds: number, cause?: unknown): FenceBusyError {
  return new FenceBusyError(
    table,
    `The change of the guard of ${table} has waited ${seconds} s for another transaction, and may be incomplete. Try again.`,
    { cause },
  );
}

function drop(trigger: string): string {
  return `DROP TRIGGER IF EXISTS ${identifier(trigger)}`;
}
