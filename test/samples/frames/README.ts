import { createPawl } from 'pawl';

const pawl = createPawl(process.env.DATABASE_URL);
const charge = async ({ idempotencyKey }: { idempotencyKey: string }) => console.log(idempotencyKey);

// sample: pawl.every(
// sample: onceStore(
// prints: charge-order-7

await pawl.close();
await store.close();
