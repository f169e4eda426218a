import { StoreUnusableError } from '../../errors.ts';
import { messageOf } from '../failures.ts';
import { checkFormat } from '../format.ts';
import type { Connections } from './connections.ts';
import { DEADLOCK, errnoOf, NOT_ALLOWED, readOnly, toPawlError } from './failures.ts';
import { IS_READ_ONLY, type Tables } from './sql.ts';

export const FORMAT = 1;
const REVISION = 0;

/**
 * Each of these statements commits by itself, and can be repeated. The row of `meta` comes last, and shows that all have run.
 * Texts are bytes, so that they compare and sort the same under every collation. 3072 bytes is InnoDB's longest key.
 */
function creation({ entry, session, message, meta }: Tables): string[] {
  const table = (name: string, columns: string) =>
    `CREATE TABLE IF NOT EXISTS ${name} (${columns}) ENGINE = InnoDB ROW_FORMAT = DYNAMIC`;
  return [
    table(entry, 'id VARBINARY(3072) PRIMARY KEY, version BIGINT NOT NULL, value LONGBLOB NOT NULL'),
    // `due_ms` is when a live session expires. For an ended session, it is when another engine must remove its locks.
    table(
      session,
      `id VARBINARY(64) PRIMARY KEY, ended BOOLEAN NOT NULL, ttl_ms BIGINT NOT NULL, due_ms BIGINT NOT NULL,
      renewed_ms BIGINT AS (due_ms - ttl_ms) STORED, KEY (due_ms), KEY (renewed_ms)`,
    ),
    table(
      message,
      `id VARBINARY(1024) NOT NULL, version BIGINT NOT NULL, place INT NOT NULL, sent_ms BIGINT NOT NULL,
      value LONGBLOB NOT NULL, PRIMARY KEY (id, version, place)`,
    ),
    // See `versions.ts` for the last three columns.
    table(
      meta,
      `id INT PRIMARY KEY, format INT NOT NULL, revision INT NOT NULL, correction_ms BIGINT NOT NULL DEFAULT 0,
      server BIGINT NOT NULL DEFAULT -1, base_count BIGINT NOT NULL DEFAULT 0, base_version BIGINT NOT NULL DEFAULT 0`,
    ),
    `INSERT IGNORE INTO ${meta} (id, format, revision) VALUES (1, ${FORMAT}, ${REVISION})`,
  ];
}

/**
 * Creates the tables if they are missing. Several engines may do this at the same time.
 *
 * @throws what {@link inspect} throws; StoreUnusableError if the account may not create or read the tables
 */
export async function prepareTables(connections: Connections, tables: Tables): Promise<void> {
  try {
    if (!(await inspect(connections, tables))) await create(connections, tables);
  } catch (error) {
    if (!NOT_ALLOWED.includes(errnoOf(error))) throw toPawlError(error);
    const detail = `it has no tables of Pawl, or this account has no rights on them (${messageOf(error)}). Run "pawl migrate" once with an account that may create tables, and grant the rights that docs/engines.md lists`;
    throw new StoreUnusableError('The MySQL database', detail, { cause: error });
  }
}

/** In MySQL 8.0, engines that create one table at the same time can deadlock. One of them always goes on. */
async function create(connections: Connections, tables: Tables): Promise<void> {
  await connections.create(creation(tables)).catch((error) => {
    if (errnoOf(error) !== DEADLOCK) throw error;
    return create(connections, tables);
  });
}

/**
 * Checks that the engine can use the server and the tables.
 *
 * @returns whether the tables are complete.
 * @throws EngineUnavailableError if the server is read-only; StoreUnusableError if the server is too old, or a table has no
 * transactions; StoreVersionError; StoreCorruptError; the error of `mysql2`
 */
export async function inspect(connections: Connections, tables: Tables): Promise<boolean> {
  const names = Object.values(tables);
  const [[[isReadOnly, version = ''] = []] = [], found = []] = await connections.run([
    `SELECT ${IS_READ_ONLY}, VERSION()`,
    `SELECT table_name, engine FROM information_schema.tables
      WHERE table_schema = DATABASE() AND table_name IN (${names.map((name) => `'${name}'`).join()})`,
  ]);
  if (isReadOnly === '1') {
    connections.replace();
    throw readOnly();
  }
  if (Number.parseInt(version, 10) < 8 || /TiDB|Vitess/.test(version))
    throw new StoreUnusableError(`The server ${version}`, 'Pawl needs MySQL 8 or newer, or MariaDB');
  for (const [name, engine] of found) {
    if (engine === 'InnoDB') continue;
    const detail = `its engine is ${engine}, but Pawl needs InnoDB's transactions. Run: ALTER TABLE ${name} ENGINE = InnoDB`;
    throw new StoreUnusableError(`The table ${name}`, detail);
  }
  if (!found.some(([name]) => name === tables.meta)) return false;
  const [[[format] = []] = []] = await connections.run([`SELECT format FROM ${tables.meta}`]);
  if (format === undefined) return false;
  checkFormat(`The table ${tables.meta}`, format, FORMAT);
  return found.length === names.length;
}
