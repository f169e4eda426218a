import { execFileSync } from 'node:child_process';
import { inPostgres } from '../catalogue.ts';
import { type Edit, LIVE_TTL_MS } from './dump.ts';

export function dump(address: string): string {
  const sql = execFileSync('pg_dump', ['--inserts', '--no-owner', address], { encoding: 'utf8' });
  // Lines with a backslash are commands for psql.
  return sql.replace(/^\\.*$/gm, '');
}

export async function restore(address: string, sql: string, edit: Edit): Promise<void> {
  const renewal = sql.includes('expires_at')
    ? "expires_at = now() + ttl_ms * interval '1 ms' WHERE expires_at IS NOT NULL"
    : 'due_ms = extract(epoch FROM now()) * 1000 + ttl_ms WHERE NOT ended';
  const renew = `UPDATE pawl.session SET ${renewal} AND ttl_ms >= ${LIVE_TTL_MS}`;
  await inPostgres(address, edit(sql.includes('TABLE pawl.session') ? sql + renew : sql));
}
