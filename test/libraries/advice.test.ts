/** Follows the manual's advice for particular libraries, under the faults that it is meant for. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Pool } from 'pg';
import { describe, expect, it } from 'vitest';
import { CHECKOUT } from '../samples/assemble.ts';
import { inUrl } from './behind-proxy.ts';
import { drizzle } from './clients/drizzle.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm, oldestMikroOrm } from './clients/mikro-orm.ts';
import { prisma } from './clients/prisma.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/** Loses the connection of a transaction that Drizzle has begun, on a pool with the listeners in `lines`. @returns the exit code */
async function exitCodeAfterLoss(url: string, lines: string[]): Promise<number> {
  const program = `
    import { drizzle } from 'drizzle-orm/node-postgres';
    import pg from 'pg';
    const pool = new pg.Pool({ connectionString: process.argv[1] });
    ${lines.join('\n')}
    const failure = drizzle({ client: pool }).transaction((tx) => tx.execute('SELECT pg_terminate_backend(pg_backend_pid())'));
    await failure.then(() => process.exit(2), () => pool.end());`;
  const options = { cwd: import.meta.dirname, stdio: 'ignore' };
  return (
    await once(spawn(process.execPath, ['--input-type=module', '-e', program, url], options), 'exit')
  )[0];
}

describe.skipIf(!postgres.have())('on Postgres', () => {
  it.each(['docs/databases/postgres.md', 'docs/deploy/service.md'])(
    "the pool's listeners keep a lost connection in Drizzle's own transaction from crashing the process (%s)",
    async (page) => {
      const { address } = await setUp(postgres, drizzle);
      const lines = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8').match(/^pool\.on\(.*/gm);
      expect(await exitCodeAfterLoss(address.url, lines)).toBe(0);
      expect(await exitCodeAfterLoss(address.url, lines.slice(0, 1))).toBe(1);
    },
  );

  it.each([
    ['MikroORM', mikroOrm],
    ['MikroORM 6', oldestMikroOrm],
  ])(
    '%s only reloads an entity after lease.fence with refresh (docs/reference/libraries.md)',
    async (_, open) => {
      const { client, db, pawl } = await setUp(postgres, open);
      await client.read(db);
      await client.writeUnfenced(1);
      await using lease = await pawl.acquire('a');
      await db.transactional(async (em) => {
        await lease.fence(em);
        expect(await client.read(em)).toBe(0);
        expect((await em.findOne(client.Invoice, 1, { refresh: true })).total).toBe(1);
      });
    },
  );

  it.each([
    ['Drizzle', drizzle],
    ['Prisma', prisma],
  ])(
    '%s never commits a write that failed at statement_timeout (docs/reference/libraries.md)',
    async (_, open) => {
      const { client, pawl, database } = await setUp(postgres, inUrl(open, 'statement_timeout=3000'));
      await using lease = await pawl.acquire('a');
      const slow = client.transaction(async (tx) => {
        await lease.fence(tx);
        await client.write(tx, 1);
        await client.run(tx, 'SELECT pg_sleep(600)');
      });
      await expect(slow).rejects.toThrow(/pg_sleep|statement timeout/);
      await client.transaction((tx) => lease.fence(tx));
      expect(await database.value()).toBe(0);
    },
  );

  it("set_config on Prisma's tx lasts for exactly the fenced transaction (docs/reference/transactions.md)", async () => {
    const { client, db, pawl, database } = await setUp(postgres, (address) =>
      prisma({ ...address, driver: { max: 1 } }),
    );
    const [statement] = /SELECT set_config[^`]+/.exec(CHECKOUT.read('docs/reference/transactions.md'));
    // Like a policy of row-level security, but it also applies to the table's owner.
    await client.run(
      db,
      "ALTER TABLE invoice ADD CHECK (total = 0 OR current_setting('app.tenant') = 'north')",
    );
    await pawl.transaction('a', db, async (tx) => {
      await client.run(tx, statement.replace('name, value', "'app.tenant', 'north'"));
      await client.write(tx, 1);
    });
    await expect(client.write(db, 2)).rejects.toThrow('check constraint');
    expect(await database.value()).toBe(1);
  });

  it('Kysely survives a lost connection with the error listener (docs/databases/postgres.md)', async () => {
    const [listen] = /pool\.on\('connect'.*/.exec(CHECKOUT.read('docs/databases/postgres.md'));
    const { client, db } = await setUp(postgres, (address) => {
      const pool = new Pool({ connectionString: address.url }).on('error', () => {});
      new Function('pool', listen)(pool);
      return kysely({ ...address, options: { pool } });
    });
    // Without the listener, this is an uncaught exception, which fails the test run.
    const lost = client.transaction((tx) => client.run(tx, 'SELECT pg_terminate_backend(pg_backend_pid())'));
    await expect(lost).rejects.toThrow();
    expect(await client.read(db)).toBe(0);
  });
});
