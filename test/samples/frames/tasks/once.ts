type Order = { id: number };
let charges = 0;
const payments = {
  charge: async (_order: Order, _options: { idempotencyKey: string; timeoutMs: number }) => `ch_${++charges}`,
  findCharge: async (_order: Order, _options: { timeoutMs: number }): Promise<string | undefined> =>
    undefined,
};

// sample: postgresOnceStore(oncePool)
// sample: function chargeOrder
// sample: function chargeUnlessPaid

console.log(await chargeOrder({ id: 7 }), await chargeOrder({ id: 7 })); // prints: ch_1 ch_1
console.log(await chargeOrder({ id: 8 })); // prints: ch_2
console.log(await chargeUnlessPaid({ id: 8 }), await chargeUnlessPaid({ id: 20 })); // prints: ch_2 ch_3
await oncePool.end();
