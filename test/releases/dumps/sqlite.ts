import { DatabaseSync } from 'node:sqlite';
import { systemClock } from '../../../src/runtime/clock.ts';
import { type Edit, LIVE_TTL_MS } from './dump.ts';

export function dump(path: string): string {
  using db = new DatabaseSync(path, { returnArrays: true });
  const rows = (sql: string) => db.prepare(sql).all();
  const pragmas = ['journal_mode', 'application_id', 'user_version'].map(
    (name) => `PRAGMA ${name} = ${rows(`PRAGMA ${name}`)}`,
  );
  const statements = [];
  // Tables come first, so that no trigger fires for their rows.
  const objects = rows(
    "SELECT type, name, sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY type <> 'table'",
  );
  for (const [type, name, sql] of objects) {
    if (name !== 'sqlite_sequence') statements.push(sql);
    if (type !== 'table') continue;
    const columns = rows(`SELECT name FROM pragma_table_info('${name}')`).map((each) => `quote("${each}")`);
    for (const row of rows(`SELECT ${columns} FROM "${name}"`))
      statements.push(`INSERT INTO "${name}" VALUES (${row})`);
  }
  return [...pragmas, 'BEGIN', ...statements, 'COMMIT'].join(';\n');
}

export function restore(path: string, sql: string, edit: Edit = (text) => text): void {
  using db = new DatabaseSync(path, { enableForeignKeyConstraints: false });
  db.exec(edit(sql));
  if (!sql.includes('boot_id')) return;
  const due = sql.includes('expires_ms') ? 'expires_ms' : 'due_ms';
  db.exec(`UPDATE meta SET boot_id = '${systemClock.bootId()}';
    UPDATE session SET ${due} = iif(ttl_ms >= ${LIVE_TTL_MS}, ${systemClock.sinceBootMs()} + ttl_ms, 0) WHERE ${due} NOT NULL`);
}
