import { connect } from 'pawl';

const pawl = await connect('locks.db'); // a file, for all processes of one machine
await pawl.withLock('invoice:42', async (lease) => {
  console.log(`I have the lock, with token ${lease.token}`);
});
await pawl.close(); // releases all locks, and does not wait for running work
