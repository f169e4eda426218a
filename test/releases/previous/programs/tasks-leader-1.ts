import type { Lease } from 'pawl';
import { createPawl } from 'pawl';
// This frame is only type-checked. test/guides/table.ts runs the sample.

declare function publishNextBatch(lease: Lease): Promise<number>;


const pawl = createPawl(process.env.DATABASE_URL);

pawl.lead('outbox', async (lease) => {
  const count = await publishNextBatch(lease);
  return { more: count > 0 };
});

const stop = () => void pawl.close();
process.on('SIGTERM', stop).on('SIGINT', stop);
