import { UrlParameters } from './url-parameters.ts';

/** The server's settings that `pg` sends at login. It reads them with `parseInt`, so `30s` would mean 30 ms. */
const SERVER_TIMEOUTS = ['statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout'];

/** The units that Postgres accepts, in ms. */
const UNITS: Readonly<Record<string, number>> = {
  us: 0.001,
  s: 1000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Rewrites the timeouts that have a unit in milliseconds. @returns their names */
export function convertTimeouts(parameters: UrlParameters): string[] {
  const converted: string[] = [];
  for (const name of SERVER_TIMEOUTS) {
    const [, amount, unit = ''] = /^\s*(\d*\.?\d+)\s*(us|s|min|h|d)\s*$/.exec(parameters.get(name)) ?? [];
    const ms = Math.ceil(Number(amount) * (UNITS[unit] ?? 0));
    if (!(ms > 0)) continue;
    // Postgres rejects the login if a timeout is longer than this.
    parameters.set(name, String(Math.min(ms, 2 ** 31 - 1)));
    converted.push(name);
  }
  return converted;
}

/** The connection string for a pool that copies these settings. Its parameters override the pool's other settings. */
export function withConvertedTimeouts(settings: object): { readonly connectionString?: string } {
  const { connectionString } = settings as { readonly connectionString?: unknown };
  if (typeof connectionString !== 'string') return {};
  const parameters = new UrlParameters('pool', connectionString);
  convertTimeouts(parameters);
  return { connectionString: parameters.url };
}
