import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import knex from 'knex';
import { describe, expect, it } from 'vitest';
import { closing } from '../advice/database-setup.ts';
import { databaseFor, loadSample } from '../advice/guide-sample.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const sample = { page: 'docs/client.md', declares: 'function uploadAll' };

describe.skipIf(!havePostgres())('lazy queries as parallel steps (docs/client.md)', () => {
  it('H5: a query of Knex or Drizzle runs once in an async function', async () => {
    const { url, pool, select, newClient } = await databaseFor(sample.page, 'CREATE TABLE file (id int)');
    const pawl = newClient({ defaults: { ttlMs: 60_000 } });
    const uploadAll = await loadSample(sample, { pawl, upload: (query) => query });
    await uploadAll([
      closing(knex({ client: 'pg', connection: url }), 'destroy')('file').insert({ id: 1 }),
      drizzle({ client: pool }).execute(sql`INSERT INTO file VALUES (2)`),
    ]);
    expect(await select('TABLE file ORDER BY id')).toEqual([1, 2]);
  });
});
