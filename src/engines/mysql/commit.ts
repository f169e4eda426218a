import { createHash } from 'node:crypto';
import { type CommitResult, type ConditionalWrite, changesNothing, whyRejected } from '../engine.ts';
import { type Database, failIf, transaction } from './database.ts';
import { isMarked } from './schema.ts';
import { IS_SURELY_ALIVE } from './sessions.ts';
import { BY_ID, bytes, idIn, type Tables } from './sql.ts';
import { catchUp, lags, moveBase, presentVersion, stepOf, WINDOW } from './versions.ts';

/**
 * Identifies a key in the list of conflicts. The key's column is so wide that MariaDB would create a temporary table on disk for
 * every `GROUP_CONCAT` of it, even if no row matches. This must never be NULL, which would hide the conflict, and `SHA2` is
 * documented to depend on the server's TLS support.
 */
const KEY_HASH = "IFNULL(SHA2(id, 256), 'unknown')";

/** The results of a batch. `doubtful`: nothing was committed, because one of these sessions may have ended. */
export type Attempt = CommitResult[] | { readonly doubtful: readonly string[] };

export function tryCommit(database: Database, writes: readonly ConditionalWrite[]): Promise<Attempt> {
  const sessions = [...new Set(writes.flatMap(({ alive }) => alive))];
  return (writes.every(changesNothing) ? check : change)(database, writes, sessions);
}

/** Checks conditions and sessions in one snapshot. This locks no row and needs no flush. */
async function check(
  database: Database,
  writes: readonly ConditionalWrite[],
  sessions: readonly string[],
): Promise<Attempt> {
  const { meta, session, entry } = database.tables;
  const keys = writes.flatMap(({ conditions }) => conditions.map(({ key }) => key));
  const [rows = []] = await database.run([
    `SELECT 'meta', '', ${presentVersion()} FROM ${meta}
    UNION ALL SELECT 'session', id, 0 FROM ${session} ${BY_ID} WHERE ${idIn(sessions)} AND ${IS_SURELY_ALIVE}
    UNION ALL SELECT 'entry', id, version FROM ${entry} ${BY_ID} WHERE ${idIn(keys)}`,
  ]);
  const found = new Map(rows.map(([table, id, version = '']) => [`${table} ${id}`, BigInt(version)]));
  const doubtful = sessions.filter((id) => !found.has(`session ${id}`));
  if (doubtful.length > 0) return { doubtful };
  const committed = { kind: 'committed', version: found.get('meta ') ?? 0n } as const;
  const versionOf = (key: string) => found.get(`entry ${key}`) ?? null;
  return writes.map((write) => whyRejected(write, () => true, versionOf) ?? committed);
}

async function change(
  database: Database,
  writes: readonly ConditionalWrite[],
  sessions: readonly string[],
): Promise<Attempt> {
  const statements = script(database.tables, writes, sessions);
  for (;;) {
    const [rows] = await database.run(statements);
    const [allAlive, base = '', ...outcomes] = rows?.[0]?.[0]?.split(' ') ?? [];
    if (allAlive !== '1') return { doubtful: sessions };
    if (base === '') await moveBase(database);
    else return outcomes.map((outcome, i) => resultOf(writes[i] as ConditionalWrite, outcome, BigInt(base)));
  }
}

/** @param outcome the write's offset from the base version, followed by the {@link KEY_HASH} of each conflicting key. */
function resultOf({ conditions }: ConditionalWrite, outcome: string, base: bigint): CommitResult {
  const [step = '', ...differing] = outcome.split(',');
  if (differing.length === 0) return { kind: 'committed', version: base + BigInt(step) };
  const hashes = new Set(differing);
  const differs = (key: string) => hashes.has(createHash('sha256').update(key).digest('hex'));
  return { kind: 'conflict', keys: [...new Set(conditions.map(({ key }) => key))].filter(differs) };
}

/**
 * Builds the script that commits a batch in one transaction and one round trip.
 *
 * 1. Lock the rows of all keys. MySQL can't lock a missing row, so insert a placeholder with version 0, which nobody else sees.
 * 2. Take a version for each write (see `versions.ts`). The keys are already locked, so a key's versions only increase.
 * 3. Lock the sessions, so that they can't end during the commit. Set `@go` if they are alive and the versions are valid.
 * 4. Apply each write if `@go` is set and its conditions hold, and delete its unused placeholders.
 * 5. Commit, and return the outcomes. If `@go` wasn't set, the caller checks the sessions or moves the base version, and
 *    retries.
 */
function script(tables: Tables, writes: readonly ConditionalWrite[], sessions: readonly string[]): string[] {
  const { meta, session, entry } = tables;
  const locked = new Map<string, string>();
  const each = writes.flatMap((write, i) => statementsOf(tables, write, i, locked));
  const steps = writes.map((_, i) => `@step${i}`);
  const isValid = `${steps[0]} > 0 AND ${steps.at(-1)} < ${WINDOW} AND NOT ${lags(`@base + LEAST(${steps[0]}, ${WINDOW})`)}`;
  const integrityCheck = failIf(`base_version IS NULL OR NOT ${isMarked(tables)}`);
  const outcomes = writes.map((_, i) => `CONCAT_WS(',', @step${i}, @differing${i})`);
  return [
    ...catchUp(tables),
    ...transaction([
      ...lock(entry, locked),
      `SELECT ${integrityCheck}, base_version, ${writes.map(() => stepOf())} INTO @guard, @base, ${steps}
        FROM (SELECT 1) one LEFT JOIN ${meta} ON TRUE`,
      `SELECT COUNT(*) = ${sessions.length}, COUNT(*) = ${sessions.length} AND ${isValid} INTO @alive, @go
        FROM ${session} ${BY_ID} WHERE ${idIn(sessions)} AND ${IS_SURELY_ALIVE} LOCK IN SHARE MODE`,
      ...each,
    ]),
    `SELECT CONCAT_WS(' ', @alive, IF(@go, @base, ''), ${outcomes})`,
  ];
}

/**
 * Locks keys, in the same order in each process, so that commits do not deadlock.
 *
 * @param rows the literal of each key, with the literal of the value for a new row.
 */
function lock(entry: string, rows: ReadonlyMap<string, string>): string[] {
  if (rows.size === 0) return [];
  const values = [...rows.keys()].sort().map((id) => `(${id},0,${rows.get(id)})`);
  return [
    `INSERT INTO ${entry} (id, version, value) VALUES ${values} ON DUPLICATE KEY UPDATE version = version`,
  ];
}

/** @param locked the rows for {@link lock}. This function adds those of the write. */
function statementsOf(
  { entry, message }: Tables,
  write: ConditionalWrite,
  i: number,
  locked: Map<string, string>,
): string[] {
  const expected = write.conditions.map(({ key, version }) => ({ id: bytes(key), version: version ?? 0n }));
  const deletes = new Set(write.deletes.map(bytes));
  const puts = new Map(write.puts.map(({ key, value }) => [bytes(key), bytes(value)]));
  const checked = expected.map(({ id }) => id).filter((id) => !puts.has(id) && !deletes.has(id));
  const written = [...puts.keys()];
  const all = [...checked, ...written, ...deletes];

  // An earlier write of the batch may have deleted these rows.
  const statements = lock(entry, new Map(all.filter((id) => locked.has(id)).map((id) => [id, "''"])));
  // For a new key, which is the usual case, insert the value directly with the placeholder row.
  for (const { id, version } of expected) {
    const value = puts.get(id);
    if (version !== 0n || value === undefined || locked.has(id)) continue;
    locked.set(id, value);
    puts.delete(id);
  }
  for (const id of all) locked.getOrInsert(id, "''");

  const differs = [...Map.groupBy(expected, ({ version }) => version)].map(([version, group]) =>
    whereIds(
      `version <> ${version}`,
      group.map(({ id }) => id),
    ),
  );
  // The rows are already locked, but only a locking read is sure to see them. MariaDB unlocks a new row a moment before
  // snapshots include its commit (MDEV-39263), so a plain read could miss the row that a rival has just created.
  statements.push(
    `SELECT GROUP_CONCAT(${KEY_HASH}) INTO @differing${i} FROM ${entry} ${BY_ID} WHERE ${anyOf(differs)} FOR UPDATE`,
  );
  const happens = `(@go AND @differing${i} IS NULL)`;
  const version = `@base + @step${i}`;
  if (written.length > 0) {
    const cases = [...puts].map(([id, value]) => `WHEN ${id} THEN ${value}`).join(' ');
    const value = cases === '' ? '' : `, value = CASE id ${cases} ELSE value END`;
    statements.push(
      `UPDATE ${entry} ${BY_ID} SET version = ${version}${value} WHERE ${whereIds(happens, written)}`,
    );
  }
  const gone = [
    whereIds(`(${happens} OR version = 0)`, [...deletes]),
    whereIds(`NOT ${happens} AND version = 0`, written),
    whereIds('version = 0', checked),
  ];
  statements.push(`DELETE ${entry} FROM ${entry} ${BY_ID} WHERE ${anyOf(gone)}`);
  for (const [place, { inbox, text }] of write.messages.entries()) {
    statements.push(`INSERT INTO ${message} (id, version, place, sent_ms, value)
      SELECT ${bytes(inbox)}, ${version}, ${place}, @now, ${bytes(text)} FROM DUAL WHERE ${happens}`);
  }
  return statements;
}

function whereIds(condition: string, ids: readonly string[]): string {
  return ids.length === 0 ? '' : `${condition} AND id IN (${ids})`;
}

function anyOf(conditions: readonly string[]): string {
  return conditions.filter((each) => each !== '').join(' OR ') || 'FALSE';
}
