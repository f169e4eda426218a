import { connect, isPawlError } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
const lease = await pawl.acquire('x');
try {
  await pawl.acquire('x', { waitMs: 100, requestId: 'job-7' });
} catch (error) {
  if (!isPawlError(error) || error.code !== 'PAWL_ACQUIRE_TIMEOUT') throw error;
}
await lease.release();
await pawl.close();
