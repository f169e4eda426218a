import { Pool, type PoolClient } from 'pg';

// sample: createPawl(process.env.DATABASE_URL)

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

await pawl.close();
await pool.end();
