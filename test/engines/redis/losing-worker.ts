import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { connect, isPawlError } from '../../../src/index.ts';

/* Takes one lock again and again with default settings, and reports when each callback starts and ends. */

const [url, kind] = process.argv.slice(2);
const ignore = () => {};
const clients = {
  'a connection string': () => url,
  ioredis: () => new Redis(url).on('error', ignore),
  redis: () => createClient({ url }).on('error', ignore).connect(),
};
const pawl = await connect(await clients[kind](), { log: ignore });
process.on('disconnect', () => process.exit());

async function work() {
  process.send({ event: 'start', atMs: Date.now() });
  // This outlasts a restart, and ignores the lease's signal.
  await sleep(3000);
  process.send({ event: 'end', atMs: Date.now() });
}

for (;;) {
  await pawl.withLock('invoice', { waitMs: 300 }, work).catch((error) => {
    if (!isPawlError(error)) throw error;
  });
  await sleep(50);
}
