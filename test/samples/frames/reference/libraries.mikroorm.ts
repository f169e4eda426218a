import { type EntityManager, EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { createPawl } from 'pawl';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const Invoice = new EntitySchema<{ id: number; total: number }>({
  name: 'Invoice',
  properties: { id: { type: 'number', primary: true }, total: { type: 'number' } },
});
const orm = await MikroORM.init({ clientUrl: connectionString, entities: [Invoice] });

// sample: orm.em.fork()

console.log(await orm.em.fork().findAll(Invoice));
await pawl.close();
await orm.close();
