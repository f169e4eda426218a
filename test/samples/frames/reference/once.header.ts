import { once, onceStore } from 'pawl/fences/once';

type Payment = { amount: number };
let charges = 0;
const payments = {
  charge: async (
    _customerId: number,
    _body: Payment,
    _options: { idempotencyKey: string; timeoutMs: number },
  ) => `paid_${++charges}`,
};
const store = onceStore(process.env.DATABASE_URL);

// sample: function handlePayment

const headers = { 'Idempotency-Key': crypto.randomUUID() };
const pay = async () =>
  (await handlePayment(new Request('http://shop.example/payments', { headers }), 1, { amount: 100 })).json();
console.log(await pay(), await pay()); // prints: paid_1 paid_1
await store.close();
