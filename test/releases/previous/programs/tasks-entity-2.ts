import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { isPawlError } from 'pawl';

const pawl = await connect(memoryEngine());
const reserveItem = async (lease: import('pawl').Lease) => ({ reserved: lease.name });


async function handleOrder(id: number) {
  if (!Number.isSafeInteger(id)) return new Response('Invalid ID.', { status: 400 });
  const options = { waitMs: 2000, maxWaiters: 10, maxHoldMs: 10_000 };
  try {
    return Response.json(await pawl.withLock(`item:${id}`, options, reserveItem));
  } catch (error) {
    if (!isPawlError(error) || !error.retryable) throw error;
    return new Response('Please try again.', { status: 503, headers: { 'Retry-After': '5' } });
  }
}

const responses = await Promise.all(Array.from({ length: 15 }, () => handleOrder(1)));
const count = (code: number) => responses.filter(({ status }) => status === code).length;
console.log(count(200), count(503)); // prints: 11 4

await pawl.acquire('item:2');
console.log((await handleOrder(2)).status); // prints: 503
console.log((await handleOrder(JSON.parse('"02"'))).status); // prints: 400
await pawl.close();
