import { sql } from 'drizzle-orm';
import { after } from 'next/server';
import { db, pawl } from '@/lib/database';
import { events } from '@/lib/schema';

const DAY_MS = 24 * 60 * 60 * 1000;

/**
 * Raises the prices of all events with their demand. Let a scheduler call this each night, on any number of replicas.
 *
 * The job's lock does not exclude the locks of single events. So it writes only its own column, and computes in the statement.
 */
export async function POST() {
  const price = sql`20 + 30 * ${events.sold} / ${events.seats}`;
  const run = pawl.oncePer(
    'nightly-prices',
    { everyMs: DAY_MS },
    (lease) => lease.transaction(db, (tx) => tx.update(events).set({ price })),
    { waitMs: 30_000, maxHoldMs: 60_000 },
  );
  after(run); // A shutdown then waits for the job, even if the scheduler has disconnected.
  const { ran } = await run;
  return Response.json({ ran });
}
