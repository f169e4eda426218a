import { postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';

// sample: function patientOnce

const database = new Pool({ connectionString: process.env.DATABASE_URL });
const settings = {
  onCrash: 'refuse',
  runMs: 180_000,
  waitMs: 120_000,
  signal: new AbortController().signal,
} as const;
for (const id of ['ch_1', 'ch_2']) {
  const charge = await patientOnce(postgresOnceStore(database), 'order-9', async () => ({ id }), settings);
  console.log(charge.id);
}
// prints: ch_1
// prints: ch_1
await database.end();
