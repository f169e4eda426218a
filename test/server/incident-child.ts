import { connect } from '../../src/client/connect.ts';

/** Holds 30 locks of a store until the process is killed. */
const pawl = await connect(process.argv[2]);
const owner = (i: number) => ({ host: 'worker-3', pid: '4172', shard: String(i) });
await Promise.all(
  Array.from({ length: 30 }, (_, i) => pawl.acquire(`import:${i + 1}`, { ttlMs: 3000, owner: owner(i + 1) })),
);
process.send?.('held');
setInterval(() => {}, 1000);
