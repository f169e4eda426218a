import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, Redis } from 'ioredis';
import { createCluster, createSentinel } from 'redis';
import { connect } from '../../../src/index.ts';

/* Takes random locks with default settings, and reports when each callback has run, and each call that has failed. */

const [topology, driver, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const ignore = () => {};
const clients = {
  'Sentinel ioredis': () => new Redis({ name: 'main', sentinels: nodes, failoverDetector: true }),
  'Sentinel redis': () => createSentinel({ name: 'main', sentinelRootNodes: nodes }),
  'cluster ioredis': () => new Cluster(nodes),
  'cluster redis': () => createCluster({ rootNodes: nodes.map((socket) => ({ socket })) }),
};
const client = clients[`${topology} ${driver}`]().on('error', ignore);
if (driver === 'redis') await client.connect();
const pawl = await connect(client, { log: ignore });
process.on('disconnect', () => process.exit());

async function work(name: string) {
  const startMs = Date.now();
  // This outlasts the switch, and ignores the lease's signal.
  await sleep(randomInt(500, 2500));
  process.send({ name, startMs, endMs: Date.now() });
}

async function loop() {
  for (;;) {
    const name = `order:${randomInt(60)}`;
    await pawl
      .withLock(name, () => work(name))
      .catch(({ code, message, cause }) =>
        process.send({ code, message: `${message} ${cause?.message ?? ''}` }),
      );
    await sleep(randomInt(100));
  }
}

for (let i = 0; i < 20; i += 1) void loop();
