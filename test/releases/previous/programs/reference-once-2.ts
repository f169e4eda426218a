import { once, onceStore } from 'pawl/fences/once';

type Order = { id: number };
let charges = 0;
const payments = {
  charge: async (_order: Order, _options: { idempotencyKey?: string; timeoutMs: number }) =>
    `ch_${++charges}`,
  findCharge: async (_order: Order, _options: { timeoutMs: number }): Promise<string | undefined> =>
    undefined,
};
const store = onceStore(process.env.DATABASE_URL);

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
function chargeAtMostOnce(order: Order) {
  return once(store, `charge-order-${order.id}`, () => payments.charge(order, { timeoutMs: 20_000 }), {
    onCrash: 'refuse',
    onUnrecorded: (key, json) => console.error(`The result of ${key} is not recorded yet: ${json}`),
  });
}

console.log(await chargeUnlessPaid({ id: 20 }), await chargeUnlessPaid({ id: 20 })); // prints: ch_1 ch_1
console.log(await chargeAtMostOnce({ id: 21 }), await chargeAtMostOnce({ id: 21 })); // prints: ch_2 ch_2
await store.close();
