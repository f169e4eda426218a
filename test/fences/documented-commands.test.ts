import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Client } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const root = new URL('../../', import.meta.url);

it.skipIf(!havePostgres())('the commands for a guard in docs/fences.md run', async () => {
  const database = new PostgresDatabase();
  await database.create();
  const client = new Client(database.url);
  await client.connect();
  onTestFinished(() => client.end());
  await client.query('CREATE TABLE invoices (id int)');

  const page = readFileSync(new URL('docs/fences.md', root), 'utf8');
  const writes = [];
  for (const [, rest] of page.matchAll(/^pawl (fence .*)$/gm)) {
    const command = `"$0" --conditions=pawl-source bin/pawl.js ${rest.replace('postgres://…', database.url)}`;
    execFileSync('sh', ['-c', command, process.execPath], { cwd: root, stdio: 'pipe' });
    const write = client.query('INSERT INTO invoices VALUES (42)');
    writes.push(await write.then(() => 'written').catch(() => 'refused'));
  }
  expect(writes).toEqual(['written', 'written', 'refused', 'written']);
});
