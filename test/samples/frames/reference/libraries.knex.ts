import knex, { type Knex } from 'knex';
import { createPawl } from 'pawl';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const db = knex({ client: 'pg', connection: connectionString });

// sample: Knex.Transaction

console.log(await db('invoice'));
await pawl.close();
await db.destroy();
