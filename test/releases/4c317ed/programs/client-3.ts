import { open } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = open(memoryEngine());
const result = await pawl.elect('leader', { ttlMs: 5000 }, async (lease) => {
  lease.signal.throwIfAborted(); // stop leading when it aborts
  return `led with token ${lease.token}`;
});
console.log(result);
await pawl.close();
