import { connect } from 'pawl';

const pawl = await connect('locks.db');

await pawl.withLock('invoice:42', async (lease) => {
  console.log(`I have the lock, with token ${lease.token}`);
});
await pawl.close();
// prints: I have the lock, with token …
