import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
const reserveItem = async (lease: import('pawl').Lease) => ({ reserved: lease.name });

// sample: function handleOrder

const request = () => new Request('http://shop.example/orders', { signal: AbortSignal.timeout(100) });
console.log((await handleOrder(new Request('http://shop.example/orders'), 1)).status); // prints: 200

await pawl.acquire('item:2');
console.log((await handleOrder(request(), 2)).status); // prints: 503
console.log((await handleOrder(request(), JSON.parse('"02"'))).status); // prints: 400
await pawl.close();
