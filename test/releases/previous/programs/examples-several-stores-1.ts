import type { Lease } from 'pawl';
import { createHash } from 'node:crypto';
import { connect } from 'pawl';

const urls = ['locks-0.db', 'locks-1.db'];
const updateInvoice = (lease: Lease) => console.log(`token ${lease.token}`); // prints: token …


const stores = await Promise.all(urls.map((url) => connect(url)));

function storeOf(lock: string) {
  const hash = createHash('sha256').update(lock).digest().readUInt32BE();
  return stores[hash % stores.length];
}

await storeOf('invoice:42').withLock('invoice:42', updateInvoice);

for (const store of stores) await store.close();
