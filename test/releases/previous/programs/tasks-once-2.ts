import { postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { once } from 'pawl/fences/once';
type Order = { id: number };
let charges = 0;
const payments = {
  charge: async (_order: Order, _options: { idempotencyKey: string; timeoutMs: number }) => `ch_${++charges}`,
  findCharge: async (_order: Order, _options: { timeoutMs: number }): Promise<string | undefined> =>
    undefined,
};


const oncePool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 5,
  connectionTimeoutMillis: 60_000,
  query_timeout: 60_000,
});
oncePool.on('error', (error) => console.error(error.message));
const store = postgresOnceStore(oncePool);

function chargeOrder(order: Order) {
  return once(
    store,
    `charge-order-${order.id}`,
    ({ key }) => payments.charge(order, { idempotencyKey: key, timeoutMs: 20_000 }),
    { onCrash: 'repeat' }, // Safe while the provider remembers the key.
  );
}
function chargeUnlessPaid(order: Order) {
  return once(
    store,
    `charge-order-${order.id}`,
    async ({ key, repeat }) => {
      const earlier = repeat && (await payments.findCharge(order, { timeoutMs: 10_000 }));
      return earlier || payments.charge(order, { idempotencyKey: key, timeoutMs: 20_000 });
    },
    { onCrash: 'repeat' },
  );
}

console.log(await chargeOrder({ id: 7 }), await chargeOrder({ id: 7 })); // prints: ch_1 ch_1
console.log(await chargeOrder({ id: 8 })); // prints: ch_2
console.log(await chargeUnlessPaid({ id: 8 }), await chargeUnlessPaid({ id: 20 })); // prints: ch_2 ch_3
await oncePool.end();
