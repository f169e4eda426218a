import { EngineUnavailableError } from '../../errors.ts';
import type { Finding } from '../engine.ts';
import type { Database } from './database.ts';
import { errnoOf, NOT_ALLOWED } from './failures.ts';

const SEVERAL_WRITERS =
  'each server of the cluster locks rows only for itself. If clients use different servers, two can hold one lock. Send all clients to one server';

/** The warning for each setting, if its value is not safe. A server has only some of these settings. */
const WARNINGS: Readonly<
  Record<string, (value: string, all: ReadonlyMap<string, string>) => string | false>
> = {
  version: () => false,
  innodb_flush_log_at_trx_commit: (value) =>
    !['1', '3'].includes(value) && 'a crash can lose the grants of the last second. Set it to 1',
  sync_binlog: (value, all) =>
    value !== '1' &&
    all.get('log_bin') === 'ON' &&
    'a power loss can lose grants, or hide them from replicas. Set it to 1',
  binlog_format: (value, all) =>
    value === 'STATEMENT' &&
    all.get('log_bin') === 'ON' &&
    'MySQL refuses all writes of Pawl. Set it to ROW or MIXED',
  wsrep_on: (value) => value === 'ON' && SEVERAL_WRITERS,
  group_replication_single_primary_mode: (value) => value === 'OFF' && SEVERAL_WRITERS,
};

/** If one of these has a value other than `OFF`, a commit waits for another server. */
const WAITS_FOR_REPLICAS = [
  'rpl_semi_sync_source_enabled',
  'rpl_semi_sync_master_enabled',
  'group_replication_group_name',
  'wsrep_on',
];

/** Checks the settings of the server that decide whether locks can be lost or granted twice. */
export async function settingsFindings(database: Database): Promise<Finding[]> {
  const names = [...Object.keys(WARNINGS), ...WAITS_FOR_REPLICAS, 'log_bin'].map((name) => `'${name}'`);
  const [rows = []] = await database.run([`SHOW GLOBAL VARIABLES WHERE Variable_name IN (${names})`]);
  const all = new Map(rows.map(([name = '', value = '']) => [name, value]));
  const findings = Object.entries(WARNINGS).flatMap(([name, warningFor]) => {
    const value = all.get(name);
    return value === undefined
      ? []
      : [{ setting: `${name} ${value}`, warning: warningFor(value, all) || null }];
  });
  if (all.get('log_bin') !== 'ON') return findings;
  const waits = WAITS_FOR_REPLICAS.some((name) => (all.get(name) || 'OFF') !== 'OFF');
  const warning = waits ? null : 'a failover to a replica loses grants that it had not received';
  return [...findings, { setting: `replication ${waits ? 'waits for a replica' : 'asynchronous'}`, warning }];
}

/** Finds a replica that accepts writes. Finds nothing if the account may not ask. */
export async function replicaFindings(database: Database): Promise<Finding[]> {
  const [sources = []] = await database.run(['SHOW REPLICA STATUS']).catch(() => []);
  const warning =
    'clients of its source do not see the locks on this server. Point the address at the primary';
  return sources.length === 0 ? [] : [{ setting: 'server is a replica', warning }];
}

/** Tries each right that the engine needs, with statements that change no row. */
export async function rightsFinding(database: Database): Promise<Finding> {
  const { entry, session, message, meta } = database.tables;
  const trials = {
    SELECT: (table: string) => `SELECT * FROM ${table} WHERE FALSE`,
    INSERT: (table: string) => `INSERT IGNORE INTO ${table} (id) SELECT 0 FROM DUAL WHERE FALSE`,
    UPDATE: (table: string) => `UPDATE ${table} SET id = 0 WHERE FALSE`,
    DELETE: (table: string) => `DELETE FROM ${table} WHERE FALSE`,
  };
  const needed = [
    [entry, ['SELECT', 'INSERT', 'UPDATE', 'DELETE']],
    [session, ['SELECT', 'INSERT', 'UPDATE', 'DELETE']],
    [message, ['SELECT', 'INSERT', 'DELETE']],
    [meta, ['UPDATE']],
  ] as const;
  const missing: string[] = [];
  for (const [table, rights] of needed) {
    for (const right of rights) {
      await database.run([trials[right](table)]).catch((error) => {
        if (!(error instanceof EngineUnavailableError) || !NOT_ALLOWED.includes(errnoOf(error.cause)))
          throw error;
        missing.push(`${right} ON ${table}`);
      });
    }
  }
  if (missing.length === 0) return { setting: 'rights complete', warning: null };
  return { setting: 'rights incomplete', warning: `some calls will fail. Grant ${missing.join(', ')}` };
}
