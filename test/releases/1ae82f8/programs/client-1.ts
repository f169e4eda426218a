import { EventEmitter } from 'node:events';
import { Pool, type PoolClient } from 'pg';
import { connect } from 'pawl';
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';


const pawl = await connect(process.env.DATABASE_URL);

const buildReport = async (month: string, _options: { signal: AbortSignal }) => `the report of ${month}`;
const report = await pawl.withLock('report:march', { waitMs: 5000 }, async (lease) => {
  return buildReport('march', { signal: lease.signal });
});
console.log(report); // prints: the report of march

const exportPrices = () => console.log('exported'); // prints: exported
const importPrices = () => console.log('imported'); // prints: imported
await pawl.withLock('catalog', { mode: 'shared' }, () => exportPrices());
await pawl.withLock('catalog', () => importPrices());

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const transfer = (_tx: PoolClient, { amount }: { from: number; to: number; amount: number }) =>
  console.log(`moved ${amount}`); // prints: moved 50
await pawl.withLock(['account:1', 'account:2'], { fenced: true }, (leases) =>
  leases.transaction(pool, (tx) => transfer(tx, { from: 1, to: 2, amount: 50 })),
);

const emitter = new EventEmitter();
const steps: string[] = [];
const deposit = () => steps.push('deposit');
let unrelated: Promise<unknown> | undefined;
// The message comes from outside the callback, and the unrelated request from inside its context.
const fireOutside = AsyncLocalStorage.snapshot();
async function waitForMessage() {
  unrelated = handleRequest();
  fireOutside(() => emitter.emit('message'));
  while (steps.length === 0) await new Promise((resolve) => setImmediate(resolve));
  steps.push('callback ends');
}

const outside = AsyncLocalStorage.snapshot(); // Once, at startup.
const handleRequest = () => outside(() => pawl.withLock('wallet', deposit));

await pawl.withLock('wallet', async () => {
  const onMessage = () => pawl.withLock('wallet', { reentrant: true }, deposit);
  emitter.once('message', AsyncResource.bind(onMessage));
  await waitForMessage();
});
await unrelated;
console.log(steps.join(', ')); // prints: deposit, callback ends, deposit

await pawl.close();
await pool.end();
