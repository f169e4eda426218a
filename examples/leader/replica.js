import { setTimeout as sleep } from 'node:timers/promises';
import { createPawl } from 'pawl';
import pg from 'pg';

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
  allowExitOnIdle: true,
});
pool.on('error', (error) => console.error(error.message));
const pawl = createPawl(pool);

const NEXT_SALE = 'SELECT * FROM sale WHERE id > (SELECT last_sale FROM revenue) ORDER BY id LIMIT 1';

async function bookNextSale(lease) {
  // Read through the fence too: from now on, no earlier leader can move the cursor.
  const [sale] = (await lease.transaction(pool, (tx) => tx.query(NEXT_SALE))).rows;
  if (sale === undefined) return;
  console.log(`booking sale ${sale.id}`);
  // Stands for slow work, and gives you the time to pause this process at the worst moment.
  await sleep(Number(process.env.WORK_MS ?? 0));
  await lease.transaction(pool, (tx) =>
    tx.query('UPDATE revenue SET cents = cents + $1, last_sale = $2', [sale.cents, sale.id]),
  );
  return { more: true };
}

// The fence rejects the write of a step that was cut off, so a limit on each step is safe here.
pawl.lead('bookkeeper', bookNextSale, { ttlMs: 5000, maxHoldMs: Number(process.env.STEP_MS ?? 60_000) });

const stop = () => void pawl.close();
process.on('SIGTERM', stop).on('SIGINT', stop);
