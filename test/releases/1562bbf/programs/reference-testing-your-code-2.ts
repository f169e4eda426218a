import { ManualLock, MemoryStore } from 'pawl/testing/manual-lock';

const store = new MemoryStore(); // the lock's data
const lock = new ManualLock(1000, store); // the TTL is 1,000 ms
console.log(lock.acquire('A', 0)); // prints: 1n
console.log(lock.acquire('B', 500)); // prints: null
const restarted = new ManualLock(1000, store);
// A did not renew its session.
console.log(restarted.acquire('B', 1200)); // prints: 2n
