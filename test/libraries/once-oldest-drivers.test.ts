import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { LEAN } from './databases/mysql.ts';

/* `onceStore` loads its driver by name, so each test runs in a process where that name leads to the oldest version. */

const SCRIPT = `
  import { registerHooks } from 'node:module';
  const [driver, url] = process.argv.slice(1);
  const oldest = import.meta.resolve(driver + '-oldest');
  registerHooks({ resolve: (name, context, next) => (name === driver ? { url: oldest, shortCircuit: true } : next(name, context)) });
  const { once, onceStore } = await import('../../src/once/index.ts');
  const store = onceStore(url);
  const payAll = () => Promise.all(['a', 'b', 'c'].map((key) => once(store, key, () => key, { onCrash: 'refuse' })));
  console.log(String([await payAll(), await payAll()]));
  await store.close();`;

async function expectBurst(driver: string, url: string): Promise<void> {
  const args = ['--input-type=module', '-e', SCRIPT, driver, url];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname });
  expect(stdout).toBe('a,b,c,a,b,c\n');
}

it.skipIf(!havePostgres())('O13: onceStore serves concurrent calls with the oldest pg', async () => {
  const database = new PostgresDatabase();
  await database.create();
  await expectBurst('pg', database.url);
});

it.skipIf(!haveMysql())('O13: onceStore serves concurrent calls with the oldest mysql2', async () => {
  const server = new MysqlServer(LEAN);
  onTestFinished(() => server.stop());
  await server.start();
  await expectBurst('mysql2', server.address);
});
