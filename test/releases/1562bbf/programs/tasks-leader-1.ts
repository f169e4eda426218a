import { setTimeout as sleep } from 'node:timers/promises';
import { AcquireAbortedError, connect } from 'pawl';

const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());

const pawl = await connect(process.env.DATABASE_URL);
try {
  await pawl.elect('dispatcher', { signal: stop.signal }, async (lease) => {
    console.log(`leading with token ${lease.token}`);
    while (!lease.signal.aborted) {
      // Do one short step here.
      await sleep(1000, undefined, { signal: lease.signal }).catch(() => {});
    }
    console.log('no longer leading');
  });
} catch (error) {
  if (!(error instanceof AcquireAbortedError)) throw error; // A standby gets this one on SIGTERM.
}
await pawl.close();
