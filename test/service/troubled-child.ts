import { once } from 'node:events';
import { createPawl } from 'pawl';

// Prints only its log. Its argument says what it does.
const pawl = createPawl(process.env.DATABASE_URL, { log: (entry) => console.log(JSON.stringify(entry)) });
const hang = () => new Promise(() => {});

const PARTS = {
  hang: () => pawl.withLock('x', { ttlMs: 60_000, maxHoldMs: 500 }, hang),
  block: () =>
    pawl.withLock('x', { ttlMs: 5000 }, () =>
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6000),
    ),
  hold: () => pawl.withLock('x', { ttlMs: 30_000 }, (lease) => once(lease.signal, 'abort')),
  async holdMany() {
    for (let i = 0; i < 1000; i += 1) await pawl.acquire(`x${i}`, { ttlMs: i % 2 === 0 ? 10_000 : 12_000 });
    // A service goes on asking during an outage.
    const asking = setInterval(() => pawl.tryWithLock('y', () => {}).catch(() => {}), 50);
    await once(process.stdin, 'data');
    clearInterval(asking);
  },
};

process.stdin.resume();
await PARTS[process.argv[2]]().catch(() => {});
await pawl.close();
process.stdin.destroy();
