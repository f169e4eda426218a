import { open } from 'pawl';
import { memoryEngine, MemoryStore } from 'pawl/engines/memory';

const store = new MemoryStore(); // in real life, two processes on one database
const [one, other] = [open(memoryEngine({ store })), open(memoryEngine({ store }))];
const lease = await one.acquire('job:9');
const text = await lease.export(); // keep it secret: it is as good as the lease
const resumed = await other.resume(text); // within the TTL
console.log(resumed.token === lease.token);
await resumed.release();
await one.close();
await other.close();
