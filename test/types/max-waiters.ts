import { createPawl } from '../../src/index.ts';

const pawl = createPawl('postgres://');

pawl.acquire('x', { maxWaiters: 10 });
pawl.withLock(['x', 'y'], { maxWaiters: undefined }, () => {});
pawl.semaphore('x', 2).withPermit({ maxWaiters: 10 }, () => {});

// @ts-expect-error
createPawl('postgres://', { defaults: { maxWaiters: 10 } });
// @ts-expect-error
pawl.oncePer('x', { exactly: 1 }, () => {}, { maxWaiters: 10 });
// @ts-expect-error
pawl.elect('x', { maxWaiters: 10 }, () => {});
// @ts-expect-error
pawl.singleFlight('x', { read: () => 1, compute: () => 1, maxWaiters: 10 });
// @ts-expect-error
pawl.spread('x', { shards: ['a'], maxWaiters: 10 }, () => {});
