import { EventEmitter } from 'node:events';
import { Pool, type PoolClient } from 'pg';

// sample: await connect(process.env.DATABASE_URL)

const buildReport = async (month: string, _options: { signal: AbortSignal }) => `the report of ${month}`;
// sample: buildReport
console.log(report); // prints: the report of march

const exportPrices = () => console.log('exported'); // prints: exported
const importPrices = () => console.log('imported'); // prints: imported
// sample: mode: 'shared'

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const transfer = (_tx: PoolClient, { amount }: { from: number; to: number; amount: number }) =>
  console.log(`moved ${amount}`); // prints: moved 50
// sample: leases.transaction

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
// sample: AsyncResource.bind
await unrelated;
console.log(steps.join(', ')); // prints: deposit, callback ends, deposit

await pawl.close();
await pool.end();
