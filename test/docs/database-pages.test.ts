/** The pages of MySQL and MongoDB have these tests in their engines' folders, and `docs.test.ts` runs the sample for SQLite. */
import { expect, it } from 'vitest';
import { started } from '../advice/database-setup.ts';
import { CHECKOUT, FRAMES } from '../samples/assemble.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { documentedPrograms, runProgram } from '../support/servers/server-tools.ts';

function expectLockAndWrite(page: string, environment: Record<string, string>) {
  expect(documentedPrograms(page).map((program) => runProgram(program, environment))).toEqual([
    expect.stringMatching(/^I have the lock, with token \d+\n$/),
    'total 100\n',
  ]);
}

it.skipIf(!havePostgres())('takes a lock, and adds to the total (docs/databases/postgres.md)', async () => {
  const database = new PostgresDatabase();
  await database.create();
  expectLockAndWrite('databases/postgres', { DATABASE_URL: database.url });
});

it.skipIf(!haveRedis())('takes a lock, and adds to the total (docs/databases/redis.md)', async () => {
  const { port } = await started(new RedisServer());
  expectLockAndWrite('databases/redis', { REDIS_URL: `redis://127.0.0.1:${port}` });
});

it.each(['etcd', 'zookeeper', 'redlock'])(
  'the only sample has all of its imports (docs/databases/%s.md)',
  (page) => expect(CHECKOUT.read(`${FRAMES}/databases/${page}.ts`)).not.toMatch(/^import /m),
);
