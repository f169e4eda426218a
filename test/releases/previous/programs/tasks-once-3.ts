import { postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { patientOnce } from 'pawl/fences/once';
type Order = { id: number };
let charges = 0;
const payments = { charge: async (_order: Order, _options: { timeoutMs: number }) => `ch_${++charges}` };


const oncePool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 5,
  connectionTimeoutMillis: 60_000,
  query_timeout: 60_000,
});
oncePool.on('error', (error) => console.error(error.message));
const store = postgresOnceStore(oncePool);

const shutdown = new AbortController(); // Abort this after your drain, before oncePool.end().

function chargeAtMostOnce(order: Order) {
  const charge = () => payments.charge(order, { timeoutMs: 20_000 });
  return patientOnce(store, `charge-order-${order.id}`, charge, {
    onCrash: 'refuse',
    signal: shutdown.signal,
    onUnrecorded: (key, json) => console.error(`The result of ${key} is not recorded yet: ${json}`),
  });
}

console.log(await chargeAtMostOnce({ id: 9 }), await chargeAtMostOnce({ id: 9 })); // prints: ch_1 ch_1
await oncePool.end();
