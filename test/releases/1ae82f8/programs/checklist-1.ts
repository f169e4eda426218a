import { createPawl } from 'pawl';

const pawl = createPawl(process.env.DATABASE_URL, {
  defaults: { ttlMs: 10_000, waitMs: 15_000, maxHoldMs: 60_000 },
  log: ({ level, message }) => console[level](message),
});

console.log(await pawl.withLock('report', () => 'done')); // prints: done
await pawl.close();
