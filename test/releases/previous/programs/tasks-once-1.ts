import { onceStore } from 'pawl/fences/once';
import { once } from 'pawl/fences/once';
type Order = { id: number; amount: number };
let charges = 0;
const payments = {
  charge: async (_order: Order, _options: { idempotencyKey: string; timeoutMs: number }) => `ch_${++charges}`,
};


const store = onceStore(process.env.DATABASE_URL);

function chargeOrder(order: Order) {
  return once(
    store,
    `charge-order-${order.id}`,
    ({ key }) => payments.charge(order, { idempotencyKey: key, timeoutMs: 20_000 }),
    {
      onCrash: 'repeat', // Safe while the provider remembers the key.
      input: { amount: order.amount },
      waitMs: 3000,
    },
  );
}

const order = { id: 7, amount: 100 };
console.log(...(await Promise.all([chargeOrder(order), chargeOrder(order)]))); // prints: ch_1 ch_1
console.log(await chargeOrder({ id: 7, amount: 200 }).catch(({ code }) => code)); // prints: PAWL_ONCE_MISMATCH
console.log(await chargeOrder({ id: 8, amount: 100 })); // prints: ch_2
await store.close();
