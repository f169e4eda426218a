import { type ClientLogEntry, createPawl, isPawlError, type Lease } from 'pawl';
import { Pool } from 'pg';

interface Env {
  readonly DATABASE_URL: string;
  /** If set, the locks are on this Pawl server. Otherwise they are in Postgres. */
  readonly PAWL_SERVER?: string;
  readonly PAWL_SERVER_TOKEN?: string;
  readonly WORK_MS?: string;
}

const log = ({ level, message }: ClientLogEntry) => console[level](message);

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    if (request.method !== 'POST' || new URL(request.url).pathname !== '/invoices')
      return Response.json({ error: 'not found' }, { status: 404 });

    // A Worker cannot use the connections of another request. So each request opens and closes its own.
    const pool = new Pool({ connectionString: env.DATABASE_URL });
    // In a Worker, pg reports an error for each idle connection that `end` closes.
    pool.on('error', () => {});
    const pawl = env.PAWL_SERVER
      ? createPawl(env.PAWL_SERVER, { token: env.PAWL_SERVER_TOKEN, log })
      : createPawl(pool, { log });
    try {
      const options = { fenced: true, ttlMs: 5000, waitMs: 30_000 };
      const number = await pawl.withLock('invoices:main', options, (lease) => issueInvoice(lease, pool, env));
      return Response.json({ number });
    } catch (error) {
      if (!isPawlError(error) || !error.retryable) throw error;
      return Response.json({ error: error.name, code: error.code }, { status: 503 });
    } finally {
      await pawl.close();
      await pool.end();
    }
  },
};

/** Gives an invoice the next number, without gaps or duplicates. */
async function issueInvoice(lease: Lease, pool: Pool, env: Env): Promise<number> {
  // Read through the fence too: from now on, it refuses the writes of earlier holders.
  const { rows } = await lease.transaction(pool, (tx) =>
    tx.query("SELECT last_number FROM invoice_series WHERE name = 'main'"),
  );

  const number = rows[0].last_number + 1;
  console.log(`working with token ${lease.token}`);
  // Stands for slow work outside the database, such as rendering the invoice.
  await new Promise((resolve) => setTimeout(resolve, Number(env.WORK_MS ?? 100)));

  await lease.transaction(pool, (tx) =>
    tx.query("UPDATE invoice_series SET last_number = $1 WHERE name = 'main'", [number]),
  );
  return number;
}
