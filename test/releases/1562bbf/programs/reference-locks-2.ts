import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());

// Several clients can read at the same time. An exclusive holder waits for all of them.
const reader = await pawl.acquire('report', { mode: 'shared' });

// At most three clients work at the same time. Each permit has tokens of its own.
const permit = await pawl.semaphore('pool', 3).acquire();
console.log(reader.mode, permit.resource); // prints: shared permit 0 of pool

// Both locks or none. The order does not matter.
const leases = await pawl.acquireAll(['account:1', 'account:2']);
await leases.release();
await pawl.close();
