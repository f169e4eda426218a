type Order = { id: number; amount: number };
let charges = 0;
const payments = {
  charge: async (_order: Order, _options: { idempotencyKey: string; timeoutMs: number }) => `ch_${++charges}`,
};

// sample: const store = onceStore
// sample: function chargeOrder

const order = { id: 7, amount: 100 };
console.log(...(await Promise.all([chargeOrder(order), chargeOrder(order)]))); // prints: ch_1 ch_1
console.log(await chargeOrder({ id: 7, amount: 200 }).catch(({ code }) => code)); // prints: PAWL_ONCE_MISMATCH
console.log(await chargeOrder({ id: 8, amount: 100 })); // prints: ch_2
await store.close();
