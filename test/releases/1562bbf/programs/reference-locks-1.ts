import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
let balance = 0;
const pay = (amount: number) =>
  pawl.withLock('account:1', { reentrant: true }, async (lease) => {
    lease.signal.throwIfAborted();
    balance += amount;
  });
await pay(5); // acquires the lock
await pawl.withLock('account:1', () => Promise.all([pay(10), pay(20)])); // both share one lease, one after the other
console.log(balance); // prints: 35
await pawl.close();
