import type { Lease } from 'pawl';

const urls = ['locks-0.db', 'locks-1.db'];
const updateInvoice = (lease: Lease) => console.log(`token ${lease.token}`); // prints: token …

// sample: function storeOf

for (const store of stores) await store.close();
