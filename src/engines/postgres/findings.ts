import type { Finding } from '../engine.ts';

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
      if (value === 'off') return 'a crash loses the latest grants and their tokens';
      const waits = value !== 'local' || (settings.get('synchronous_standby_names') ?? '') === '';
      return waits ? null : `commits do not wait for the standbys: ${LOST_BY_FAILOVER}`;
    }),
    finding('synchronous_standby_names', (value) => (value === '' ? LOST_BY_FAILOVER : null)),
  ];
}
