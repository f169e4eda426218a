{
  const client = new (await import('pg')).default.Client(process.env.DATABASE_URL);
  await client.connect();
  await client.query("CREATE TABLE booking (\n  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),\n  seat int NOT NULL UNIQUE,\n  buyer text NOT NULL,\n  reserved_at timestamptz NOT NULL DEFAULT now(),\n  charge_id text -- NULL until the booking is confirmed\n);\n");
  await client.end();
}
import { connect } from 'pawl';
import { onceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { once } from 'pawl/fences/once';
import type { Lease } from 'pawl';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const store = onceStore(process.env.DATABASE_URL);
const pawl = await connect(pool);
let isProviderDown = false;
const payments = {
  async charge(buyer: string, _options: { idempotencyKey: string; timeoutMs: number }) {
    if (isProviderDown) throw new Error('timed out');
    return { id: `ch_${buyer}`, declined: buyer === 'broke' };
  },
};


type Booking = { id: string; seat: number; buyer: string; charge_id: string | null };
const limits = { waitMs: 30_000, maxHoldMs: 60_000 };

async function buySeat(seat: number, buyer: string) {
  const booking: Booking = await pawl.transaction(`seat:${seat}`, limits, pool, async (tx) => {
    const { rows } = await tx.query('SELECT * FROM booking WHERE seat = $1', [seat]);
    const reserve = 'INSERT INTO booking (seat, buyer) VALUES ($1, $2) RETURNING *';
    return rows[0] ?? (await tx.query(reserve, [seat, buyer])).rows[0];
  });
  if (booking.buyer !== buyer) return 'taken';
  return booking.charge_id ? 'booked' : chargeAndConfirm(booking);
}

function chargeAndConfirm({ id, seat, buyer }: Booking) {
  const options = { waitMs: 30_000, maxHoldMs: 180_000, fenced: true };
  return pawl.withLock(`booking:${id}`, options, async () => {
    const charge = await once(
      store,
      `booking-${id}`,
      // Must return a declined card as a result, and throw if the outcome is unknown.
      ({ key }) => payments.charge(buyer, { idempotencyKey: key, timeoutMs: 20_000 }),
      { onCrash: 'repeat' },
    );
    await pawl.transaction(`seat:${seat}`, limits, pool, (tx) =>
      charge.declined
        ? tx.query('DELETE FROM booking WHERE id = $1', [id])
        : tx.query('UPDATE booking SET charge_id = $2 WHERE id = $1', [id, charge.id]),
    );
    return charge.declined ? 'declined' : 'booked';
  });
}

async function settleReservations(lease: Lease) {
  const { rows } = await pool.query(`SELECT * FROM booking
    WHERE charge_id IS NULL AND reserved_at < now() - interval '5 minutes'`);
  for (const booking of rows) {
    if (!lease.held || lease.finishRequested.aborted) return; // Start no charge during a shutdown.
    lease.extendHold(600_000);
    await chargeAndConfirm(booking).catch((error) => console.error(booking.id, error));
  }
}
pawl.every('settle-reservations', '*/5 * * * *', settleReservations, { onCrash: 'skip', maxHoldMs: 600_000 });

console.log(await buySeat(1, 'broke')); // prints: declined
console.log(...(await Promise.all([buySeat(1, 'a'), buySeat(1, 'b')])).sort()); // prints: booked taken

isProviderDown = true;
console.log(await buySeat(2, 'a').catch(() => 'pending'), await buySeat(2, 'b')); // prints: pending taken
isProviderDown = false;
await pool.query(`UPDATE booking SET reserved_at = now() - interval '6 minutes'`);
await pawl.oncePer('settle', { exactly: 1 }, settleReservations);
console.log((await pool.query('SELECT charge_id FROM booking WHERE seat = 2')).rows[0].charge_id); // prints: ch_a
await pawl.close();
await pool.end();
await store.close();
