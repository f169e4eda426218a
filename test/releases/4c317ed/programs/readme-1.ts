import { open } from 'pawl';
import { sqliteEngine } from 'pawl/engines/sqlite';

const engine = await sqliteEngine({ path: 'pawl.db' });
const pawl = open(engine);
{
  await using lease = await pawl.acquire('invoice:42', { ttlMs: 10_000, waitMs: 30_000 });
  console.log(`holding ${lease.name} with token ${lease.token}`);
} // released here
await pawl.close();
await engine.close();
