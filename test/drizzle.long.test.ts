import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { PostgresDatabase } from './engines/postgres-database.ts';
import { havePostgres } from './engines/postgres-server.ts';
import { npmInstall } from './engines/server-tools.ts';

const PROGRAM = `
import { eq, sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { installGuard, postgresFence } from 'pawl/fences/postgres';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.argv[2] });
await pool.query('CREATE TABLE account (id int PRIMARY KEY, value int); INSERT INTO account VALUES (1, 0)');
await installGuard(pool, { table: 'account', mode: 'enforce' });

const db = drizzle({ client: pool });
const account = pgTable('account', { id: integer('id'), value: integer('value') });
const fence = postgresFence();
const write = (token: bigint, value: number) =>
  db.transaction(async (tx) => {
    await fence.fenced({ query: (text) => tx.execute(sql.raw(text)) }, 'account:1', token);
    await tx.update(account).set({ value }).where(eq(account.id, 1));
  });

await write(7n, 1);
await write(6n, 2).catch((error) => console.log(error.code, error.resource, String(error.highest)));
await write(7n, 3);
console.log(JSON.stringify(await db.select().from(account)));
const withoutTransaction = fence.fenced({ query: (text) => db.execute(sql.raw(text)) }, 'account:1', 9n);
await withoutTransaction.catch((error) => console.log(error.code));
await pool.end();
`;

it.skipIf(!havePostgres())(
  'S7: the fence in Postgres works with Drizzle, and fits its types',
  async () => {
    // The folder is inside the project, so that the program finds `pawl` and `pg`.
    const folder = mkdtempSync(join(import.meta.dirname, '.snippets-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    npmInstall(folder, ['drizzle-orm@0.45.4']);
    writeFileSync(join(folder, 'program.ts'), PROGRAM);
    writeFileSync(
      join(folder, 'tsconfig.json'),
      '{ "extends": "../../tsconfig.json", "include": ["program.ts"] }',
    );
    const database = new PostgresDatabase();
    await database.create();

    const run = (command: string, ...args: string[]) =>
      spawnSync(command, args, { cwd: folder, encoding: 'utf8' });
    expect(run('../../node_modules/.bin/tsc', '-p', '.')).toMatchObject({ status: 0, stdout: '' });
    expect(run(process.execPath, '--conditions=pawl-source', 'program.ts', database.url)).toMatchObject({
      status: 0,
      stderr: '',
      stdout: 'PAWL_STALE_TOKEN account:1 7\n[{"id":1,"value":3}]\nPAWL_FENCE_USAGE\n',
    });
  },
  300_000,
);
