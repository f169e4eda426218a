import type { Clock } from '../../runtime/clock.ts';
import type { Finding, Version } from '../engine.ts';
import { clockFindings } from '../store-clock.ts';
import { wholeNumber } from '../versions.ts';
import type { ScriptRunner } from './connection.ts';
import { evictionOf } from './eviction.ts';
import { PRELUDE } from './scripts.ts';

/**
 * Checks those settings of the Redis server that decide whether locks can be lost. Hosted servers often do not report their
 * settings.
 */
export async function redisFindings(connection: ScriptRunner, clock: Clock): Promise<readonly Finding[]> {
  const [appendonly, appendfsync, memory, info, clocks] = await Promise.all([
    setting(connection, 'appendonly'),
    setting(connection, 'appendfsync'),
    connection.call('INFO', 'memory').then(String, () => ''),
    // The locks ask inside their scripts, where Redis Cloud and Redis Enterprise forbid `INFO`.
    connection.run(`${PRELUDE}return info('replication')`, []).then(String),
    lastVersion(connection).then((last) => clockFindings('Redis', clock, () => timeOf(connection), last)),
  ]);
  const findings = [persistence(appendonly, appendfsync), ...clocks];
  const { policy, evictsAnyKey } = evictionOf(memory);
  findings.push({
    setting: `maxmemory-policy ${policy}`,
    warning: evictsAnyKey
      ? 'when memory is full, Redis deletes locks and tokens, so Pawl rejects it. Use noeviction'
      : null,
  });
  const replicas = Number(/connected_slaves:(\d+)/.exec(info)?.[1] ?? 0);
  if (replicas > 0) {
    const warning =
      'a failover loses the newest grants, and Pawl then grants no lock for one TTL. Tokens still increase';
    findings.push({ setting: `replicas ${replicas}`, warning });
  }
  if (!info.includes('master_replid:')) {
    const warning =
      'INFO is denied inside scripts or shows no replication id, so Pawl cannot see a failover or a restart from a snapshot. ' +
      "After either, two processes can hold the same lock, and tokens that are ahead of the server's clock can repeat";
    findings.push({ setting: 'replication id unknown', warning });
  }
  if (connection.ignoredKeyPrefix !== undefined) {
    const warning =
      'the locks are stored without this prefix, where an earlier release put them. Clients with other prefixes may share them';
    findings.push({ setting: `keyPrefix ${connection.ignoredKeyPrefix}`, warning });
  }
  return findings;
}

async function lastVersion(connection: ScriptRunner): Promise<Version> {
  return wholeNumber(await connection.run(`${PRELUDE}return call('GET', VERSION) or '0'`, []));
}

async function timeOf(connection: ScriptRunner): Promise<number> {
  const [seconds, micros] = ((await connection.call('TIME')) as unknown[]).map(Number);
  return (seconds ?? 0) * 1000 + (micros ?? 0) / 1000;
}

function persistence(appendonly: string | undefined, appendfsync: string | undefined): Finding {
  if (appendonly === undefined) {
    return {
      setting: 'appendonly unknown',
      warning: 'Redis does not report it. Without persistence, a restart loses all locks',
    };
  }
  if (appendonly !== 'yes') {
    const warning =
      'a restart loses all locks granted since the last snapshot, and Pawl then grants none for one TTL. Tokens still increase';
    return { setting: `appendonly ${appendonly}`, warning };
  }
  const warnings: Readonly<Record<string, string | undefined>> = {
    everysec: 'a crash loses the grants of up to one second. Use always to keep them',
    no: 'a crash of the machine loses all grants that were not yet on disk. Use always to keep them',
  };
  return { setting: `appendfsync ${appendfsync ?? 'unknown'}`, warning: warnings[appendfsync ?? ''] ?? null };
}

async function setting(connection: ScriptRunner, name: string): Promise<string | undefined> {
  try {
    const response = await connection.call('CONFIG', 'GET', name);
    const value = Array.isArray(response) ? response[1] : (response as Record<string, unknown>)[name];
    return typeof value === 'string' ? value : undefined;
  } catch {
    return undefined;
  }
}
