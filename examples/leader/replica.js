import { setTimeout as sleep } from 'node:timers/promises';
import { createPawl, isPawlError } from 'pawl';
import pg from 'pg';

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
});
pool.on('error', (error) => console.error(error.message));
const pawl = createPawl(pool, { log: ({ level, message }) => console[level](message) });

/** A leader that hangs in one step for this long loses the lead. */
const STEP_MS = Number(process.env.STEP_MS ?? 60_000);

let stopping = false;
for (const signal of ['SIGTERM', 'SIGINT']) {
  process.on(signal, () => {
    stopping = true;
    void pawl.close();
  });
}

/** A shutdown aborts both signals, and `pawl request-finish` only the second. */
const shouldStop = (lease) => lease.signal.aborted || lease.finishRequested.aborted;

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
  while (!shouldStop(lease)) {
    const next = 'SELECT * FROM sale WHERE id > $1 ORDER BY id LIMIT 1';
    const [sale] = (await lease.transaction(pool, (tx) => tx.query(next, [cursor]))).rows;
    if (sale === undefined) {
      await sleep(500);
    } else {
      await book(lease, sale);
      cursor = sale.id;
    }
    lease.extendHold(STEP_MS);
  }
}

async function lead(lease) {
  while (!shouldStop(lease)) {
    try {
      await follow(lease);
    } catch (error) {
      if (lease.signal.aborted) throw error;
      // The database may be restarting. If this function threw, `elect` would throw too.
      console.error(error.message);
      // A step that failed didn't hang, and another instance would do no better.
      lease.extendHold(STEP_MS);
      await sleep(500);
    }
  }
}

while (!stopping) {
  try {
    await pawl.elect('bookkeeper', { ttlMs: 5000, maxHoldMs: STEP_MS }, lead);
  } catch (error) {
    // If a step hung and this instance lost the lead, become a candidate again.
    if (!stopping && !isPawlError(error, 'PAWL_LEASE_LOST')) throw error;
  }
}
await pawl.close();
await pool.end();
