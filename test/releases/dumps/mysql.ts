import { createConnection } from 'mysql2/promise';
import { ask } from '../../engines/mysql/mysql-fixture.ts';
import { type Edit, LIVE_TTL_MS } from './dump.ts';

export async function dump(uri: string): Promise<string[]> {
  const exact = { supportBigNumbers: true, dateStrings: true, jsonStrings: true };
  const client = await createConnection({ uri, rowsAsArray: true, ...exact });
  const rows = async (sql: string) => (await client.query(sql))[0];
  const statements = ['SET foreign_key_checks = 0'];
  for (const table of (await rows('SHOW TABLES')).map(([name]) => client.escapeId(name))) {
    statements.push((await rows(`SHOW CREATE TABLE ${table}`))[0][1]);
    const columns = (await rows(`SHOW COLUMNS FROM ${table} WHERE Extra <> 'STORED GENERATED'`)).map(
      ([name]) => client.escapeId(name),
    );
    for (const row of await rows(`SELECT ${columns} FROM ${table}`))
      statements.push(client.format(`INSERT INTO ${table} (${columns}) VALUES (?)`, [row]));
  }
  const triggers =
    'SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE() ORDER BY action_order';
  for (const [name] of await rows(triggers)) {
    const [[, mode, create]] = await rows(`SHOW CREATE TRIGGER ${client.escapeId(name)}`);
    statements.push(`SET sql_mode = '${mode}'`, create);
  }
  await client.end();
  return statements;
}

export async function restore(address: string, statements: string[], edit: Edit): Promise<void> {
  // The dump is from the database `test`, which the triggers of a guard refer to by name.
  const all = statements.map((text) =>
    text.replaceAll('`test`.', `\`${new URL(address).pathname.slice(1)}\`.`),
  );
  const lastSession = all.findLastIndex((text) => text.startsWith('INSERT INTO `pawl_session`'));
  const renew = `UPDATE pawl_session SET due_ms = ${Date.now()} + ttl_ms WHERE NOT ended AND ttl_ms >= ${LIVE_TTL_MS}`;
  if (lastSession >= 0) all.splice(lastSession + 1, 0, renew);
  await ask(address, ...all.map(edit));
}
