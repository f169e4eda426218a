import { setTimeout as sleep } from 'node:timers/promises';
import { createPawl, isPawlError } from 'pawl';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', (error) => console.error(error.message));
const pawl = createPawl(pool, { log: ({ level, message }) => console[level](message) });
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => pawl.close({ drainMs: 25_000 }));

async function book(lease, sale) {
  console.log(`booking sale ${sale.id}`);
  // Stands for slow work, and gives you the time to pause this process at the worst moment.
  await sleep(Number(process.env.WORK_MS ?? 0));
  await lease.transaction(pool, (tx) =>
    tx.query('UPDATE revenue SET cents = cents + $1, last_sale = $2', [sale.cents, sale.id]),
  );
}

async function follow(lease) {
  // Read through the fence too: from now on, no earlier leader can move the cursor.
  const { rows } = await lease.transaction(pool, (tx) => tx.query('SELECT last_sale FROM revenue'));
  let cursor = rows[0].last_sale;
  console.log(`leading after sale ${cursor}`);
  while (!lease.signal.aborted) {
    const [sale] = (await pool.query('SELECT * FROM sale WHERE id > $1 ORDER BY id LIMIT 1', [cursor])).rows;
    if (sale === undefined) {
      await sleep(500);
    } else {
      await book(lease, sale);
      cursor = sale.id;
    }
    // A leader that hangs or keeps failing is cut off, and another replica leads.
    lease.extendHold(60_000);
  }
}

async function lead(lease) {
  while (!lease.signal.aborted) {
    try {
      await follow(lease);
    } catch (error) {
      if (lease.signal.aborted) throw error;
      // The database may be restarting. An error that left this function would end the election for this replica.
      console.error(error.message);
      await sleep(500);
    }
  }
}

try {
  await pawl.elect('bookkeeper', { ttlMs: 5000, maxHoldMs: 60_000 }, lead);
} catch (error) {
  // A replica that stands by gets this error at its shutdown.
  if (!isPawlError(error, 'PAWL_ACQUIRE_ABORTED')) throw error;
} finally {
  await pawl.close();
  await pool.end();
}
