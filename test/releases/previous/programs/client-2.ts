import { Pool, type PoolClient } from 'pg';
import { connect } from 'pawl';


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

await pawl.close();
await pool.end();
