{
  const client = new (await import('pg')).default.Client(process.env.DATABASE_URL);
  await client.connect();
  await client.query("CREATE TABLE report (day text PRIMARY KEY, total int);\n");
  await client.end();
}
import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
const warehouse = {
  async sumOrders(_day: string, _options: { signal: AbortSignal }) {
    console.log('computing'); // prints: computing
    return 7;
  },
};

function dailyTotal(day: string) {
  return pawl.singleFlight(`report:${day}`, {
    async read() {
      const { rows } = await pool.query('SELECT total FROM report WHERE day = $1', [day]);
      return rows[0]?.total;
    },
    async compute(lease) {
      // The sum of no orders is NULL, which would count as a missing value.
      const total = (await warehouse.sumOrders(day, { signal: lease.signal })) ?? 0;
      const save = 'INSERT INTO report VALUES ($1, $2) ON CONFLICT (day) DO UPDATE SET total = $2';
      await lease.transaction(pool, (tx) => tx.query(save, [day, total]));
      return total;
    },
    waitMs: 30_000,
    maxHoldMs: 60_000,
  });
}

console.log(await Promise.all([dailyTotal('monday'), dailyTotal('monday')])); // prints: [ 7, 7 ]
await pawl.close();
await pool.end();
