import { open } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = open(memoryEngine());

// Shared holders have one token; a semaphore's permits have a sequence of tokens for each slot.
const readers = await Promise.all([1, 2].map(() => pawl.acquire('report', { mode: 'shared' })));
const pool = pawl.semaphore('pool', 3);
const permit = await pool.acquire();
console.log(permit.slot, permit.token, readers.map((reader) => reader.token));

// All or nothing, and no deadlock in whatever order they are named.
const set = await pawl.acquireAll(['account:1', 'account:2']);
console.log(set.tokens);
await set.release();
await pawl.close();
