import { Kysely, PostgresDialect } from 'kysely';
import { postgresFence } from 'pawl/fences/postgres';
import { Pool } from 'pg';

const db = new Kysely<{ bill: { paid: boolean } }>({ dialect: new PostgresDialect({ pool: new Pool() }) });
await db.schema.createTable('bill').addColumn('paid', 'boolean').execute();
const fence = postgresFence();
const lease = { token: 7n };

await db.transaction().execute(async (tx) => {
  await fence.fenced(tx, 'bill:1', lease);
  await tx.insertInto('bill').values({ paid: true }).execute();
});

console.log(await db.selectFrom('bill').selectAll().execute());
await db.destroy();
