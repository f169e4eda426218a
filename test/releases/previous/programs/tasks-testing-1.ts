import { Pool } from 'pg';
import assert from 'node:assert/strict';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const saveInvoice = () => console.log('saved'); // prints: saved


const engine = memoryEngine();
const [first, second] = [await connect(engine), await connect(engine)];

const staleWrite = first.withLock('invoice:42', { fenced: true }, async (lease) => {
  await second.breakLock('invoice:42', { token: lease.token, reason: 'a test' });
  await second.withLock('invoice:42', (next) => next.transaction(pool, saveInvoice));
  await lease.transaction(pool, saveInvoice);
});
await assert.rejects(staleWrite, { code: 'PAWL_STALE_TOKEN' });

await Promise.all([first.close(), second.close(), pool.end()]);
