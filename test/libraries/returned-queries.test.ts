/** Pawl recognizes a query by its shape. It would await an unknown one like a promise, and lose its order. */

import { neon } from '@neondatabase/serverless';
import mongoose from 'mongoose';
import { describe, expect, it } from 'vitest';
import { closing } from '../advice/database-setup.ts';
import { World } from '../client/world.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { postgresJs } from './clients/drivers.ts';
import { knex } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm, oldestMikroOrm } from './clients/mikro-orm.ts';
import { prisma } from './clients/prisma.ts';
import { prisma8 } from './clients/prisma-8.ts';
import { typeorm } from './clients/typeorm.ts';
import { inBun } from './run-in-bun.ts';

const REFUSED = { message: expect.stringContaining('a query that may not have run') };
const DELETE = 'DELETE FROM invoice';

async function drizzleOf(name) {
  const [{ drizzle }, { integer, pgTable }] = [
    await import(`${name}/node-postgres`),
    await import(`${name}/pg-core`),
  ];
  const invoice = pgTable('invoice', { id: integer(), total: integer() });
  const connect = ({ url }) => {
    const db = drizzle(url);
    return { db, close: () => db.$client.end() };
  };
  return [connect, (tx) => [tx.delete(invoice), tx.select().from(invoice), tx.execute(DELETE)]];
}

const onKysely = (tx) => [tx.deleteFrom('invoice'), tx.selectFrom('invoice').selectAll()];
const onMikroOrm = (em, { Invoice }) => [em.qb(Invoice).delete()];
const onPostgresJs = (tx) => [tx`DELETE FROM invoice`, tx.unsafe(DELETE)];

/** How to connect, and each kind of query that the library has. The methods of the other libraries return promises. */
const LIBRARIES = {
  'Prisma 7': [
    prisma,
    (tx) => [tx.invoice.deleteMany(), tx.invoice.delete({ where: { id: 1 } }), tx.$executeRawUnsafe(DELETE)],
  ],
  'Prisma 8': [prisma8, (tx) => [tx.orm.public.invoice.all()]],
  Drizzle: await drizzleOf('drizzle-orm'),
  'Drizzle 1': await drizzleOf('drizzle-orm-1'),
  Knex: [knex, (tx) => [tx('invoice').delete(), tx.schema.dropTable('invoice')]],
  Kysely: [kysely, onKysely],
  'Kysely, oldest': [(address) => kysely(address, 'kysely-oldest'), onKysely],
  TypeORM: [typeorm, (tx) => [tx.createQueryBuilder().delete().from('invoice')]],
  MikroORM: [mikroOrm, onMikroOrm],
  'MikroORM, oldest': [oldestMikroOrm, onMikroOrm],
  'postgres.js': [postgresJs, onPostgresJs],
  'postgres.js, oldest': [(address) => postgresJs(address, 'postgres-oldest'), onPostgresJs],
};

const PLACES = [
  (query) => [query, Promise.resolve()],
  (query) => ({ query }),
  (query) => ({ list: [query] }),
  (query) => [{ query }],
];

async function scene(connect) {
  const database = new PostgresDatabase();
  await database.create();
  const address = { dialect: 'postgres', url: database.url };
  const { db: sql } = closing(await postgresJs(address));
  await sql`CREATE TABLE invoice AS SELECT 1 AS id, 0 AS total`;
  const client = connect && closing(await connect(address));
  const ids = async () => (await sql`TABLE invoice`).map(({ id }) => id);
  return { pawl: new World().process().pawl, client, ids, url: database.url };
}

describe.skipIf(!havePostgres())('on Postgres', () => {
  it.each(Object.entries(LIBRARIES))(
    'H5: rolls back a transaction that returns a query of %s in an array or a field',
    async (_, [connect, queriesOf]) => {
      const { pawl, client, ids } = await scene(connect);
      for (const place of PLACES)
        for (let i = 0, count = 1; i < count; i += 1) {
          const call = pawl.transaction('x', client.db, async (tx) => {
            const queries = queriesOf(tx, client);
            count = queries.length;
            return place(queries[i]);
          });
          await expect(call, `${place} with query ${i}`).rejects.toMatchObject(REFUSED);
        }
      expect(await ids()).toEqual([1]);
    },
  );

  it('H5: rolls back a transaction that returns a query builder by itself, which would never run', async () => {
    const { pawl, client } = await scene(kysely);
    const call = pawl.transaction('x', client.db, (tx) => tx.deleteFrom('invoice'));
    await expect(call).rejects.toMatchObject(REFUSED);
  });

  it('H5: commits a row that still has a fragment of SQL in a field', async () => {
    const { sql } = await import('kysely');
    const { pawl, client, ids } = await scene(knex);
    await pawl.transaction('x', client.db, async (tx) => {
      const row = { id: 2, total: tx.raw('1 + 1') };
      await tx('invoice').insert(row);
      return [row, { createdAt: sql`now()` }];
    });
    expect(await ids()).toEqual([1, 2]);
  });

  it('H5: runs a plain list of Bun.SQL queries in order, and rejects one next to a promise', async () => {
    const { url, ids } = await scene(undefined);
    const { stdout } = await inBun('returned-queries-in-bun.ts', url);
    expect(stdout).toMatch('a query that may not have run');
    expect(await ids()).toEqual([2]);
  });
});

const Line = mongoose.createConnection().model('Line', new mongoose.Schema({}, { autoCreate: false }));

it.each([
  ['a query of Mongoose', () => Line.deleteMany()],
  ['an aggregation of Mongoose', () => Line.aggregate()],
  [
    "a query of Neon's HTTP client",
    () => neon('postgres://user:password@127.0.0.1:1/db')`DELETE FROM invoice`,
  ],
])('H5: fails a callback that returns %s in an array or a field', async (_, query) => {
  const { pawl } = new World().process();
  for (const place of PLACES)
    await expect(pawl.withLock('x', () => place(query()))).rejects.toMatchObject(REFUSED);
});
