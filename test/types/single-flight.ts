import type { Pawl } from '../../src/index.ts';
import type { memoryOnceStore } from '../../src/once/index.ts';

declare const pawl: Pawl;
declare const store: ReturnType<typeof memoryOnceStore>;
declare const read: () => Promise<string | null>;

export const values: string[] = [
  await pawl.singleFlight('a', { read, compute: (lease) => lease.name }),
  await pawl.singleFlight('a', { read, compute: async (lease) => lease?.name ?? '', failOpen: true }),
  await pawl.singleFlight('a', {
    read,
    compute: (input) => input.trim(),
    singleUse: { store, input: () => '' },
  }),
  // A row of `pg` is `any`.
  await pawl.singleFlight('a', {
    read,
    singleUse: { store, input: async () => JSON.parse('""') },
    compute: (input) => input.trim(),
  }),
  // @ts-expect-error With failOpen, there may be no lease.
  await pawl.singleFlight('a', { read, compute: (lease) => lease.name, failOpen: true }),
];
