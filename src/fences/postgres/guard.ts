import { rowsOf } from '../../adapters/legacy/plain-sql.ts';
import {
  checkColumns,
  checkLockTimeout,
  checkMode,
  checkTable,
  columnsOf,
  type GuardMode,
  type GuardOptions,
  type GuardReport,
  type GuardState,
  noSuchTable,
  type PatternPart,
  parseResourcePattern,
  type RecordedWrites,
  unfencedWrites,
} from '../guard.ts';
import { identifier } from '../sql.ts';
import { checkFenceOptions } from '../unknown-option.ts';
import { checkSchema, checkText, literal, type PostgresClient, postgresHandle, textValue } from './client.ts';
import { renewGuardFunctions } from './guard-functions.ts';
import { DEFAULT_SCHEMA, isPrepared, prepareSchema, setUp } from './schema.ts';

/** Options of `installGuard`. */
export interface PostgresGuardOptions extends GuardOptions {
  /** The schema where the fence stores its tokens. Default: `pawl_fence`. */
  readonly schema?: string;
  /**
   * How long the installation may wait for transactions that are writing to the table, in ms. New writers must wait too. Default:
   * 5,000.
   */
  readonly lockTimeoutMs?: number;
}

/** Postgres runs triggers in the order of their names. The guard must run last, because other triggers may change the row. */
const NAME = 'zzz_pawl_guard';
const EVENTS = ['', '_insert', '_update', '_delete', '_truncate'];

/**
 * Installs or changes the guard of a table, in one step. From then on, the guard records or refuses each write without a current
 * token, from any program. You need the rights of the table's owner.
 *
 * The guard runs once for each statement. If its `resource` contains columns, or the table is partitioned, the guard runs for
 * each row.
 *
 * @param client a pool, or a connection without an open transaction
 * @throws FenceUsageError if there is no such table or column; FenceVersionError if a newer version of Pawl created the schema
 */
export async function installGuard(client: PostgresClient, options: PostgresGuardOptions): Promise<void> {
  const { schema = DEFAULT_SCHEMA, lockTimeoutMs = 5000 } = options;
  const triggers = await triggerStatements(client, options);
  await prepareSchema(postgresHandle(schema, client), schema);
  const inTime = `SET LOCAL lock_timeout = ${lockTimeoutMs}`;
  // This needs a transaction of its own, because it locks the table of tokens. A writer of the guarded table may be waiting for
  // that lock. The next statement waits for this writer.
  await client.query(`${inTime}; ${renewGuardFunctions(schema)}; SELECT ${schema}.first_guard()`);
  await client.query([inTime, ...triggers].join('; '));
}

/** The statements of {@link installGuard}, with those that create the fence. This only reads the database. */
export async function guardStatements(
  client: PostgresClient,
  options: PostgresGuardOptions,
): Promise<string[]> {
  const { schema = DEFAULT_SCHEMA } = options;
  const triggers = await triggerStatements(client, options);
  return [setUp(schema), `DO $$ BEGIN PERFORM ${schema}.first_guard(); END $$`, ...triggers];
}

async function triggerStatements(client: PostgresClient, options: PostgresGuardOptions): Promise<string[]> {
  const { table, resource, mode, schema = DEFAULT_SCHEMA, lockTimeoutMs = 0 } = options;
  checkFenceOptions(table, options, { table: 1, resource: 1, mode: 1, schema: 1, lockTimeoutMs: 1 });
  checkSchema(schema);
  checkMode(table, mode);
  const pattern = resource === undefined ? undefined : parseResourcePattern(resource);
  if (resource !== undefined) checkText(resource);
  checkLockTimeout(table, lockTimeoutMs);
  const found = await findTable(client, table);
  checkColumns(table, pattern, found);
  const action = `EXECUTE FUNCTION ${schema}.guard(${literal(mode)}, ${literal(resource ?? '')})`;
  const trigger = (event: string, when: string, level: string, lacks: string) =>
    `CREATE TRIGGER ${NAME}${event} BEFORE ${when} ON ${found.name} FOR EACH ${level} WHEN (${lacks}) ${action}`;
  const lacks = (row: string) => `${schema}.lacks(${resourceValue(pattern, row)})`;
  const perRow = found.partitioned || columnsOf(pattern ?? []).length > 0;
  // If the resource contains columns, each row needs its own token. No token is enough for TRUNCATE, which deletes all rows.
  const truncate = columnsOf(pattern ?? []).length > 0 ? 'true' : lacks('');
  const triggers = perRow
    ? [
        trigger('_insert', 'INSERT', 'ROW', lacks('NEW')),
        trigger('_update', 'UPDATE', 'ROW', `${lacks('OLD')} OR ${lacks('NEW')}`),
        trigger('_delete', 'DELETE', 'ROW', lacks('OLD')),
        trigger('_truncate', 'TRUNCATE', 'STATEMENT', truncate),
      ]
    : [trigger('', 'INSERT OR UPDATE OR DELETE OR TRUNCATE', 'STATEMENT', lacks(''))];
  return [...drops(found.name), ...triggers];
}

/**
 * Removes the guard of a table, and the writes that it has recorded. Does nothing if the table has no guard.
 *
 * @throws FenceUsageError if there is no such table
 */
export async function removeGuard(
  client: PostgresClient,
  options: { readonly table: string; readonly schema?: string },
): Promise<void> {
  const { table, schema = DEFAULT_SCHEMA } = options;
  checkFenceOptions(table, options, { table: 1, schema: 1 });
  checkSchema(schema);
  const { name } = await findTable(client, table);
  if (!(await isPrepared(postgresHandle(schema, client), schema))) return;
  const forget = `DELETE FROM ${schema}.unfenced WHERE relation = ${textValue(name)}`;
  await client.query([...drops(name), forget].join('; '));
}

/** Lists the guards, and the writes without a current token that they allowed. */
export async function guardReport(
  client: PostgresClient,
  options: { readonly schema?: string } = {},
): Promise<GuardReport> {
  const { schema = DEFAULT_SCHEMA } = options;
  checkFenceOptions('guard', options, { schema: 1 });
  checkSchema(schema);
  // Without the schema, there are no guards. Do not create the schema only for a report.
  if (!(await isPrepared(postgresHandle(schema, client), schema))) return { guards: [], unfenced: [] };
  if (await mayTidy(client, schema)) {
    await prepareSchema(postgresHandle(schema, client), schema);
    await foldRecords(client, schema);
  }
  const guards = rowsOf<{ name: string; arguments: string }>(
    await client.query(
      `SELECT DISTINCT format('%I.%I', n.nspname, c.relname) AS name, encode(t.tgargs, 'hex') AS arguments
       FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid JOIN pg_namespace n ON n.oid = c.relnamespace
       WHERE t.tgfoid = to_regprocedure('${schema}.guard()') AND NOT c.relispartition ORDER BY 1`,
    ),
  );
  const records = rowsOf<Recorded>(
    await client.query(
      `SELECT relation, operation, reason, application, role, query, sum(count)::text AS count,
         (extract(epoch FROM min(first_at)) * 1000)::float8 AS first_ms, (extract(epoch FROM max(last_at)) * 1000)::float8 AS last_ms
       FROM ${schema}.unfenced GROUP BY 1, 2, 3, 4, 5, 6 ORDER BY sum(count) DESC, 1, 2, 6`,
    ),
  );
  return {
    guards: guards.map(guardState),
    unfenced: records.map((each) => {
      const application = each.application === '' ? undefined : each.application;
      return unfencedWrites(each, { application, role: each.role, query: each.query, row: undefined });
    }),
  };
}

/** A report must also work for an account that may only read, and on a standby. */
async function mayTidy(client: PostgresClient, schema: string): Promise<boolean> {
  const may = (right: string) =>
    `coalesce(has_table_privilege(to_regclass('${schema}.unfenced'), '${right}'), true)`;
  const text = `SELECT 1 AS may WHERE current_setting('transaction_read_only') = 'off'
    AND ${['INSERT', 'UPDATE', 'DELETE'].map(may).join(' AND ')}`;
  return rowsOf(await client.query(text)).length > 0;
}

interface Recorded extends RecordedWrites {
  readonly application: string;
  readonly role: string;
  readonly query: string;
}

/** Reads the settings of a guard from the arguments of its trigger. Postgres ends each argument with a NUL. */
function guardState(found: { name: string; arguments: string }): GuardState {
  const [mode, resource = ''] = Buffer.from(found.arguments, 'hex').toString('utf8').split('\0');
  return {
    table: found.name,
    mode: mode as GuardMode,
    resource: resource === '' ? undefined : resource,
  };
}

/** Merges records of the same kind of write. Transactions above READ COMMITTED add a new record for each write. */
async function foldRecords(client: PostgresClient, schema: string): Promise<void> {
  await client.query(
    `WITH alike AS (SELECT path FROM ${schema}.unfenced GROUP BY path HAVING count(*) > 100),
       gone AS (DELETE FROM ${schema}.unfenced u USING alike WHERE u.path = alike.path AND u.id IN
         (SELECT id FROM ${schema}.unfenced WHERE path IN (SELECT path FROM alike) FOR UPDATE SKIP LOCKED) RETURNING u.*)
     INSERT INTO ${schema}.unfenced (path, relation, operation, reason, application, role, query, count, first_at, last_at)
       SELECT path, relation, operation, reason, application, role, query, sum(count), min(first_at), max(last_at)
       FROM gone GROUP BY 1, 2, 3, 4, 5, 6, 7`,
  );
}

/**
 * An SQL expression for the resource whose token a write needs. Its value is NULL if any resource is enough, and an empty text if
 * no token allows the write.
 */
function resourceValue(pattern: readonly PatternPart[] | undefined, row: string): string {
  if (pattern === undefined) return 'NULL';
  const parts = pattern.map((part) => {
    if ('text' in part) return literal(part.text);
    // All texts need the same collation, because Postgres cannot compare texts with different collations.
    const value = `(${row}.${identifier(part.column)}::text COLLATE "C")`;
    if (part.end === undefined) return value;
    const end = literal(part.end);
    return `CASE WHEN strpos(${value} || ${end}, ${end}) > length(${value}) THEN ${value} END`;
  });
  return `coalesce(${parts.join(' || ')}, '')`;
}

function drops(name: string): string[] {
  return EVENTS.map((event) => `DROP TRIGGER IF EXISTS ${NAME}${event} ON ${name}`);
}

interface FoundTable {
  /** The quoted name, with the schema of the table. */
  readonly name: string;
  readonly partitioned: boolean;
  readonly columns: readonly string[];
}

async function findTable(client: PostgresClient, table: unknown): Promise<FoundTable> {
  checkTable(table);
  checkText(table);
  const [found] = rowsOf<{ name: string; kind: string; columns: string[] }>(
    await client.query(
      `SELECT format('%I.%I', n.nspname, c.relname) AS name, c.relkind::text AS kind, ARRAY(
         SELECT a.attname::text FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum) AS columns
       FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass(${textValue(table)})`,
    ),
  );
  if (found === undefined || (found.kind !== 'r' && found.kind !== 'p')) {
    throw noSuchTable(table);
  }
  return { name: found.name, partitioned: found.kind === 'p', columns: found.columns };
}
