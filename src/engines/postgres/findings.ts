import type { Finding, Version } from '../engine.ts';
import { migrateCommand } from '../schema-name.ts';
import type { Database } from './database.ts';
import { functionName } from './functions.ts';
import { REVISION } from './revisions.ts';
import { FORMAT } from './schema.ts';
import { lastVersion } from './versions.ts';

const LOST_BY_FAILOVER = 'a failover to a standby loses grants that it had not received';

/** Checks the settings of the Postgres server that decide whether a crash can lose locks. @param settings the values by name. */
export function postgresFindings(settings: ReadonlyMap<string, string>): readonly Finding[] {
  const finding = (name: string, warning: (value: string) => string | null): Finding => {
    const value = settings.get(name) ?? 'unknown';
    return { setting: `${name} ${value === '' ? '(none)' : value}`, warning: warning(value) };
  };
  return [
    finding('server_version', (value) =>
      Number.parseInt(value, 10) >= 12 ? null : 'older than the versions that Pawl is tested with',
    ),
    finding('fsync', (value) =>
      value === 'on' ? null : 'a power loss can corrupt the database or lose grants',
    ),
    finding('full_page_writes', (value) => (value === 'on' ? null : 'a power loss can corrupt the database')),
    finding('synchronous_commit', (value) => {
      if (value === 'off')
        return (
          "a crash loses your application's latest commits, including the tokens that the fence accepted in them. " +
          'The locks are not affected, because Pawl flushes its own grants'
        );
      const waits = value !== 'local' || (settings.get('synchronous_standby_names') ?? '') === '';
      return waits ? null : `commits do not wait for the standbys: ${LOST_BY_FAILOVER}`;
    }),
    finding('synchronous_standby_names', (value) => (value === '' ? LOST_BY_FAILOVER : null)),
  ];
}

/** Asks Postgres whether the database user has every privilege that the engine needs. */
export async function privilegesFinding(database: Database, schema: string): Promise<Finding> {
  const rows = await database.select<{ missing: string }>(
    `SELECT missing FROM (SELECT privilege || ' ON ' || $1 || '.' || name AS missing
     FROM (VALUES ('entry', $2::text[]), ('session', $2), ('meta', '{SELECT,UPDATE}')) AS needed (name, privileges), unnest(privileges) AS privilege
     WHERE NOT has_table_privilege($1 || '.' || name, privilege)
     UNION ALL
     SELECT privilege || ' ON SEQUENCE ' || $1 || '.version' FROM unnest('{SELECT,UPDATE}'::text[]) AS privilege
     WHERE NOT has_sequence_privilege($1 || '.version', privilege)
     UNION ALL
     SELECT 'EXECUTE ON FUNCTION ' || $1 || '.' || proname FROM pg_proc
     WHERE pronamespace = $1::regnamespace AND proname ~ '^pawl_[0-9]+_' AND NOT has_function_privilege(oid, 'EXECUTE')) AS rights`,
    [schema, ['SELECT', 'INSERT', 'UPDATE', 'DELETE']],
  );
  if (rows.length === 0) return { setting: 'rights complete', warning: null };
  const missing = rows.map((row) => row.missing).join(', ');
  return { setting: 'rights incomplete', warning: `some calls will fail. Grant ${missing}` };
}

/**
 * In an older store, the function `read` can be stable, even with today's revision. It then takes a rewritten table
 * for an empty one (see `functions.ts`), which routine maintenance can only cause from Postgres 19 on.
 */
export async function stableReadFindings(
  database: Database,
  schema: string,
  settings: ReadonlyMap<string, string>,
): Promise<readonly Finding[]> {
  if (!(Number.parseInt(settings.get('server_version') ?? '', 10) >= 19)) return [];
  const read = functionName(schema, FORMAT, 'read');
  const stable = await database.select(
    "SELECT oid FROM pg_catalog.pg_proc WHERE oid = to_regproc($1) AND provolatile <> 'v'",
    [read],
  );
  const warning = `REPACK (CONCURRENTLY) can take locks from their holders. As the database user that owns Pawl's functions, run: ALTER FUNCTION ${read} VOLATILE`;
  return stable.map(() => ({ setting: 'read function stable', warning }));
}

/** 0 if the database user may not read the sequence, which {@link privilegesFinding} reports. */
export async function readLastVersion(database: Database, schema: string): Promise<Version> {
  const [row] = await database.select<{ last: string }>(
    `SELECT ${lastVersion(schema)}::text AS last WHERE has_sequence_privilege($1, 'SELECT, USAGE')`,
    [`${schema}.version`],
  );
  return BigInt(row?.last ?? 0);
}

export function revisionFinding(revision: number, schema: string): Finding {
  const warning = `locks are slower than they could be, and wait for each other. Run ${migrateCommand(schema)} as the database user that owns Pawl's functions`;
  return { setting: `revision ${revision}`, warning: revision < REVISION ? warning : null };
}
