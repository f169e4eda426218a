import { createHash } from 'node:crypto';
import { identifier } from '../../database/mysql.ts';
import { hex } from '../../database/sql.ts';
import { FenceVersionError } from '../../errors/fence-errors.ts';
import {
  columnsOf,
  type GuardSettings,
  type PatternPart,
  parseResourcePattern,
  type StoredSettings,
  toStored,
} from '../guard.ts';

/*
 * Every token check is an upsert into the fence's table. A trigger on that table copies the token into a session
 * variable, and a guard's triggers compare that variable with the stored token while holding a lock on its row.
 *
 * A session variable outlives its transaction, but the next user of a pooled connection must not inherit the token. We
 * therefore save a transaction id with the tokens, and discard them when the id changes. MySQL has such an id in
 * `performance_schema`. On MariaDB we use the number of statements that have begun or ended a transaction on this
 * connection. If the server provides no id, only `lease.transaction` can write, because it sets `@pawl_transaction` and
 * clears it afterwards.
 *
 * The triggers call no stored routines, because dumps leave those out by default, and every write would fail after a
 * restore.
 *
 * A trigger keeps the `sql_mode` of the connection that created it, so its SQL must mean the same in every mode. For
 * example, `HIGH_NOT_PRECEDENCE` reads `NOT a <=> b` as `(NOT a) <=> b`, and `EMPTY_STRING_IS_NULL` reads `''` as NULL.
 */

/** The format number, which each trigger stores in its {@link Mark}. */
const FORMAT = 1;
const OPERATIONS = ['INSERT', 'UPDATE', 'DELETE'] as const;
/** The maximum length of a `SIGNAL` message, in characters. */
const MAX_MESSAGE = 128;
/** Error number: a column was renamed or dropped. */
const NO_SUCH_COLUMN = 1054;
/** An SQL condition for whether the connection bypasses guards, as a migration may. */
const IS_BYPASSED = "CAST(@pawl_bypass_guards AS BINARY) <=> _binary'1'";

export interface Trigger {
  readonly name: string;
  readonly create: string;
}

/** The settings that each of Pawl's triggers stores in its body. The trigger on the fence's table has no `mode`. */
export interface Mark extends Partial<StoredSettings> {
  readonly fenceTable: string;
}

export interface Target {
  readonly fenceTable: string;
  readonly isMariadb: boolean;
  /**
   * Whether a trigger on another table has this name. That happens after a rename, because a table keeps its triggers.
   */
  isTaken(name: string, table: string): boolean;
}

/** The table in which audits record writes. Its name can't collide with a fence's table, which may not contain `$`. */
export function unfencedTable(fenceTable: string): string {
  return `${fenceTable}$unfenced`;
}

/** The connection id is part of the key, so that two audited writers never wait for the same record. */
export function createUnfencedTable(fenceTable: string): string {
  return `CREATE TABLE IF NOT EXISTS ${unfencedTable(fenceTable)} (
  relation VARBINARY(256) NOT NULL, operation VARBINARY(6) NOT NULL, reason VARBINARY(32) NOT NULL, role VARBINARY(512) NOT NULL,
  connection BIGINT UNSIGNED NOT NULL, count BIGINT NOT NULL, first_ms BIGINT NOT NULL, last_ms BIGINT NOT NULL,
  PRIMARY KEY (relation, operation, reason, role, connection)
) ENGINE = InnoDB`;
}

/** The trigger that records a transaction's tokens in a session variable, each as `,HEX OF RESOURCE:TOKEN;`. */
export function carryTrigger(target: Target): Trigger {
  const { fenceTable } = target;
  const { tokens } = variablesOf(fenceTable);
  return trigger(
    target,
    fenceTable,
    'BEFORE INSERT',
    { fenceTable },
    `  DECLARE shown VARBINARY(4200) DEFAULT CONCAT(',', HEX(NEW.resource), ':', NEW.token, ';');
${forgetEarlierTokens(target)}
  IF present IS NOT NULL AND LENGTH(NEW.resource) > 0 AND COALESCE(LOCATE(shown, ${tokens}), 0) = 0 THEN
    SET ${tokens} = CONCAT_WS(X'', ${tokens}, shown);
  END IF;`,
  );
}

/** The triggers of a guard. They run after the write, because a new row may have no key before. */
export function guardTriggers(target: Target, table: string, settings: GuardSettings): Trigger[] {
  const { fenceTable } = target;
  const { mode, resources, allowInsert } = settings;
  const { tokens, checkedAt } = variablesOf(fenceTable);
  return OPERATIONS.filter((operation) => operation !== 'INSERT' || !allowInsert).map((operation) => {
    const perRow = operation === 'UPDATE' && columnsOf(resources).length > 0;
    const rows = perRow ? ['OLD', 'NEW'] : [operation === 'DELETE' ? 'OLD' : 'NEW'];
    // An audit must not fail the write, whatever is missing.
    const handler = mode === 'audit' ? '\n  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END;' : '';
    // Asking the server for the transaction id is slow. `NOW(6)` is the same for all rows of a statement, so we ask
    // only when it has changed.
    const body = `  DECLARE reason VARBINARY(32);
  DECLARE needed, rest LONGBLOB;
  DECLARE highest BIGINT;
  DECLARE lacks_column BOOLEAN DEFAULT FALSE;
  DECLARE message VARCHAR(${MAX_MESSAGE}) CHARACTER SET utf8mb4;${handler}
  IF ${tokens} IS NOT NULL AND NOT (${checkedAt} <=> CAST(NOW(6) AS BINARY)) THEN
    SET ${checkedAt} = CAST(NOW(6) AS BINARY);
${forgetEarlierTokens(target).replaceAll(/^/gm, '  ')}
  END IF;
  IF ${tokens} IS NULL THEN SET reason = 'no token'; END IF;
${resources.length === 0 ? checkAnyResource(fenceTable) : rows.map((row) => checkRow(fenceTable, resources, row)).join('\n')}
  IF reason IS NOT NULL AND NOT (${IS_BYPASSED}) THEN
${mode === 'enforce' ? rejectWrite(table, operation) : record(fenceTable, table, operation)}
  END IF;`;
    return trigger(target, table, `AFTER ${operation}`, { fenceTable, ...toStored(settings) }, body);
  });
}

/**
 * Reads the mark from the body of a trigger. `undefined` if the trigger is not Pawl's.
 *
 * @throws FenceVersionError
 */
export function readMark(body: string): Mark | undefined {
  const [, digits] = /^BEGIN\s+DECLARE pawl_guard BLOB DEFAULT X'([\da-f]+)'/i.exec(body.trimStart()) ?? [];
  if (digits === undefined) return undefined;
  const { format, ...mark } = JSON.parse(Buffer.from(digits, 'hex').toString());
  if (format > FORMAT) throw new FenceVersionError('guard', format, FORMAT);
  return mark;
}

/**
 * Whether an installed trigger accepts a token from an earlier transaction on the same connection. Older triggers, which have no
 * parentheses after one `NOT`, do if they were created with `HIGH_NOT_PRECEDENCE`.
 */
export function keepsOldTokens(body: string, sqlMode: string): boolean {
  return sqlMode.includes('HIGH_NOT_PRECEDENCE') && /\bNOT @\w+\$at <=>/.test(body);
}

/**
 * Builds a trigger whose name is a hash of its definition. A changed guard thus gets new names, and we can create it
 * before we drop the old one.
 *
 * The mark is a variable rather than a comment, because clients strip comments. The call to `USER()` makes a server
 * with `binlog_format = MIXED` replicate rows instead of statements. Otherwise a replica would run the guard and reject
 * the write.
 */
function trigger(target: Target, table: string, when: string, mark: Mark, body: string): Trigger {
  const definition = `${when} ON ${identifier(table)} FOR EACH ROW BEGIN
  DECLARE pawl_guard BLOB DEFAULT X'${hex(JSON.stringify({ format: FORMAT, ...mark }))}';
  DECLARE writer VARBINARY(1024) DEFAULT USER();
  DECLARE present VARBINARY(64);
${body}
END`;
  for (let attempt = 0; ; attempt += 1) {
    const name = `pawl_guard_${createHash('sha256').update(`${attempt} ${definition}`).digest('hex').slice(0, 16)}`;
    if (!target.isTaken(name, table)) return { name, create: `CREATE TRIGGER ${name} ${definition}` };
  }
}

function variablesOf(fenceTable: string): { tokens: string; transaction: string; checkedAt: string } {
  return {
    tokens: `@${fenceTable}$tokens`,
    transaction: `@${fenceTable}$of`,
    checkedAt: `@${fenceTable}$at`,
  };
}

/** A MySQL query for the id of a thread's open transaction. Without `performance_schema`, it fails or returns NULL. */
export function mysqlTransaction(thread: string): string {
  return `SELECT MAX(EVENT_ID) FROM performance_schema.events_transactions_current WHERE THREAD_ID = ${thread} AND STATE = 'ACTIVE'`;
}

const MARIADB_TRANSACTION =
  "SELECT SUM(VARIABLE_VALUE) FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME IN ('COM_BEGIN', 'COM_COMMIT', 'COM_ROLLBACK', 'COM_XA_START')";

/** SQL that sets `present` to the current transaction's id, and clears any tokens that an earlier transaction recorded. */
function forgetEarlierTokens({ fenceTable, isMariadb }: Target): string {
  const { tokens, transaction } = variablesOf(fenceTable);
  const readId = isMariadb
    ? `IF @@in_transaction THEN SET present = (${MARIADB_TRANSACTION}); END IF;`
    : readMysqlTransactionId(transaction);
  return `  ${readId}
  SET present = COALESCE(present, @pawl_transaction);
  IF NOT COALESCE(present = ${transaction}, FALSE) THEN SET ${tokens} = NULL, ${transaction} = present; END IF;`;
}

/**
 * Sets `present` to MySQL's id for the current transaction.
 *
 * MySQL reuses a loaded trigger across connections, and inside a `WHERE` clause, `PS_CURRENT_THREAD_ID()` then keeps
 * returning the first connection's id. Copying it into a variable first avoids that.
 *
 * Triggers of revision 0 lack this workaround, so they usually fall back to the UUID in `@pawl_transaction`. All triggers
 * must agree on the id, or they would discard each other's tokens. If an old trigger has already saved that UUID, we
 * keep using it. Otherwise we overwrite `@pawl_transaction` with the server's id, so that the old triggers use that
 * too.
 */
function readMysqlTransactionId(savedId: string): string {
  return `BEGIN
    DECLARE own_thread BIGINT UNSIGNED;
    DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET present = NULL;
    SET own_thread = PS_CURRENT_THREAD_ID();
    SET present = (${mysqlTransaction('own_thread')});
  END;
  IF LENGTH(${savedId}) = 36 AND ${savedId} = CAST(@pawl_transaction AS BINARY) THEN SET present = NULL;
  ELSEIF present IS NOT NULL AND @pawl_transaction IS NOT NULL THEN SET @pawl_transaction = present;
  END IF;`;
}

/** Sets `reason` to NULL if the token of the resource `needed` is current, and otherwise to `stale token`. */
function compare(fenceTable: string): string {
  const { tokens } = variablesOf(fenceTable);
  return `SELECT MAX(f.token) INTO highest FROM ${fenceTable} f WHERE f.resource = needed LOCK IN SHARE MODE;
      SET reason = IF(LOCATE(CAST(CONCAT(',', HEX(needed), ':', highest, ';') AS BINARY), ${tokens}) > 0, NULL, 'stale token');`;
}

function checkAnyResource(fenceTable: string): string {
  return `  IF reason IS NULL THEN
    SET rest = ${variablesOf(fenceTable).tokens};
    REPEAT
      SET needed = UNHEX(SUBSTRING(SUBSTRING_INDEX(rest, ':', 1), 2)), rest = SUBSTRING(rest, LOCATE(';', rest) + 1);
      ${compare(fenceTable)}
    UNTIL reason IS NULL OR COALESCE(LENGTH(rest), 0) = 0 END REPEAT;
  END IF;`;
}

/** SQL that tries each of the row's resource names until one has a current token. */
function checkRow(fenceTable: string, resources: readonly string[], row: string): string {
  const names = resources.flatMap((resource) => {
    const pattern = parseResourcePattern(resource);
    return [...new Set([asText, asDigits].map((format) => resourceValue(pattern, row, format)))];
  });
  const tries = names.map(
    (name) => `    IF reason IS NOT NULL THEN BEGIN
      DECLARE EXIT HANDLER FOR ${NO_SUCH_COLUMN} SET lacks_column = TRUE;
      SET needed = ${name};
      IF LOCATE(CAST(CONCAT(',', HEX(needed), ':') AS BINARY), ${variablesOf(fenceTable).tokens}) > 0 THEN
      ${compare(fenceTable)}
      END IF;
    END; END IF;`,
  );
  return `  IF reason IS NULL THEN
    SET reason = 'token of another resource';
${tries.join('\n')}
  END IF;`;
}

/** An SQL expression for the bytes of the resource whose token a write needs. Its value is NULL if no token allows the write. */
function resourceValue(
  pattern: readonly PatternPart[],
  row: string,
  format: (column: string) => string,
): string {
  const parts = pattern.map((part) => {
    if ('text' in part) return bytes(part.text);
    const value = format(`${row}.${identifier(part.column)}`);
    if (part.end === undefined) return value;
    const end = bytes(part.end);
    return `IF(LOCATE(${end}, CONCAT(${value}, ${end})) > LENGTH(${value}), ${value}, NULL)`;
  });
  return `CONCAT(${parts.join(', ')})`;
}

/**
 * An SQL expression that gives `value` if the column is binary, and otherwise the column's text in UTF-8. It tests the
 * type at run time, because a migration may change it. Numbers can report the `binary` character set too, so we also
 * compare `HEX`, which gives `A` for the number 10 but `3130` for the string "10".
 */
function ifBinary(column: string, value: string): string {
  const isBinary = `CHARSET(CONCAT(${column})) = 'binary' AND HEX(${column}) = HEX(CONCAT(${column}))`;
  return `IF(${isBinary}, CAST(${value} AS BINARY), CAST(CONVERT(${column} USING utf8mb4) AS BINARY))`;
}

function asText(column: string): string {
  return ifBinary(column, column);
}

/** Like {@link asText}, but 16 bytes give their UUID, and other bytes their hexadecimal digits. */
function asDigits(column: string): string {
  const digits = `LOWER(HEX(${column}))`;
  const uuid = [21, 17, 13, 9].reduce((text, at) => `INSERT(${text}, ${at}, 0, '-')`, digits);
  return ifBinary(column, `IF(LENGTH(${column}) = 16, ${uuid}, ${digits})`);
}

/**
 * An SQL literal for a string's UTF-8 bytes, whatever the connection's character set and `sql_mode`. Simple strings stay
 * readable.
 */
export function bytes(text: string): string {
  return /^[\w .:,/-]+$/.test(text) ? `_binary'${text}'` : `X'${hex(text)}'`;
}

function rejectWrite(table: string, operation: string): string {
  const message = (what: string, reserve = 0) => {
    const rest = ` is fenced and refused this ${operation}: its transaction carries ${what}`;
    return bytes([...table].slice(0, MAX_MESSAGE - rest.length - reserve).join('') + rest);
  };
  const isInsert = operation === 'INSERT';
  return `    SET message = CONVERT(CASE
      WHEN reason = 'no token' THEN ${message(`no token. ${isInsert ? 'Fence it, or see --allow-insert' : 'Write in lease.transaction.'}`)}
      WHEN reason = 'stale token' THEN CONCAT_WS(' below ', ${message('a stale token', ' below '.length + 19)}, highest)
      WHEN lacks_column THEN ${message('no token for a lost column. Run pawl fence report')}
      ELSE ${message(`only the token of another resource.${isInsert ? ' See --allow-insert' : ''}`)} END USING utf8mb4);
    IF reason = 'stale token' THEN SIGNAL SQLSTATE 'PW001' SET MESSAGE_TEXT = message; END IF;
    SIGNAL SQLSTATE 'PW002' SET MESSAGE_TEXT = message;`;
}

const NOW_MS = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000";

function record(fenceTable: string, table: string, operation: string): string {
  return `    INSERT INTO ${unfencedTable(fenceTable)}
      VALUES (${bytes(table)}, '${operation}', reason, LEFT(writer, LENGTH(writer) - LOCATE('@', REVERSE(writer))), CONNECTION_ID(), 1, ${NOW_MS}, ${NOW_MS})
      ON DUPLICATE KEY UPDATE count = count + 1, last_ms = ${NOW_MS};`;
}
