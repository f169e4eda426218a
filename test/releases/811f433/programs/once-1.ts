import { DatabaseSync } from 'node:sqlite';
import { once, sqliteOnceStore } from 'pawl/fences/once';

const store = sqliteOnceStore(new DatabaseSync(':memory:'));
const charge = async (headers: Record<string, string>) => ({ id: 'ch_1', headers }); // stands for a payment API
const payment = await once(store, 'order 7, payment', ({ key }) => charge({ 'Idempotency-Key': key }), {
  onCrash: 'repeat',
  runMs: 120_000,
});
console.log(payment.id);
