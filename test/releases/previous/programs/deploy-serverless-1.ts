import { connect } from 'pawl';
import { Pool } from 'pg';

export async function handler(event: { invoice: number }) {
  // The strings "42" and "042" would be two locks for the same row.
  if (!Number.isSafeInteger(event.invoice)) throw new TypeError('The ID must be an integer.');
  const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 1 });
  try {
    const pawl = await connect(pool);
    const options = { waitMs: 20_000, fenced: true };
    const result = pawl.withLock(`invoice:${event.invoice}`, options, async (lease) => {
      const add = 'UPDATE invoice SET total = total + 50 WHERE id = $1 RETURNING total';
      const { rows } = await lease.transaction(pool, (tx) => tx.query(add, [event.invoice]));
      return { total: rows[0].total, token: String(lease.token) }; // Store and compare it as an integer.
    });
    return await result.finally(() => pawl.close());
  } finally {
    await pool.end();
  }
}
