import { createPawl } from 'pawl';
import { DataSource, type EntityManager, EntitySchema } from 'typeorm';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const Invoice = new EntitySchema<{ id: number; total: number }>({
  name: 'invoice',
  columns: { id: { type: 'int', primary: true }, total: { type: 'int' } },
});
const db = await new DataSource({
  type: 'postgres',
  url: connectionString,
  entities: [Invoice],
}).initialize();

// sample: findOneByOrFail

console.log(await db.manager.find(Invoice));
await pawl.close();
await db.destroy();
