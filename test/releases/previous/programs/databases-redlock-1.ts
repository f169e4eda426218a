import { Redis } from 'ioredis';
import { redlock } from 'pawl/engines/redlock';
const urls = String(process.env.REDIS_URLS).split(',');
const saveInvoice = async (token: bigint) => console.log(`token ${token}`);


const clients = urls.map((url) => new Redis(url, { maxRetriesPerRequest: 1 }));
const locks = redlock({ clients, instanceTimeoutMs: 2_000 });

const lease = await locks.acquire('invoice:42', { ttlMs: 10_000, waitMs: 5_000 });
try {
  await saveInvoice(lease.token);
} finally {
  await lease.release();
}

for (const client of clients) client.disconnect();
