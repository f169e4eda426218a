import { open } from 'pawl';
import { sqliteEngine } from 'pawl/engines/sqlite';

const engine = await sqliteEngine({ path: 'pawl.db' });
const pawl = open(engine);

const total = await pawl.withLock('report', async (lease) => {
  lease.signal.throwIfAborted();
  return 42;
});
const busy = await pawl.tryAcquire('report'); // null if another holds it
await busy?.release();
console.log(total);

await pawl.close();
await engine.close();
