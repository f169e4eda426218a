import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });

// sample: function setDigestTime

await pool.query('INSERT INTO tenant (id) VALUES (1)');
const DUE = `SELECT timezone(timezone, digest_due)::time AS at,
  digest_due BETWEEN now() AND now() + interval '25 hours' AS soon FROM tenant`;
for (const [time, timezone] of [
  ['08:00', 'Pacific/Kiritimati'], // prints: 08:00:00 true
  ['23:30', 'Pacific/Pago_Pago'], // prints: 23:30:00 true
  [null, 'Europe/Berlin'], // prints: null null
] as const) {
  await setDigestTime(1, time, timezone);
  const { at, soon } = (await pool.query(DUE)).rows[0];
  console.log(at, soon);
}
// prints: time zone "Mars/Olympus" not recognized
await setDigestTime(1, '08:00', 'Mars/Olympus').catch(({ message }) => console.log(message));
await pool.end();
