import { expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { DistantStore, times } from './distant-store.ts';

it('C1: keeps the leases that begin while an idle client cancels a job that got no response', async () => {
  const world = new World();
  const { pawl, faults } = new DistantStore({ world }).client();
  faults.onCall = (method) => (method === 'commit' ? { kind: 'late', delayMs: 600_000 } : undefined);
  await world.failure(pawl.oncePer('job', { exactly: 1 }, () => {}, { waitMs: 100 }));
  faults.onCall = undefined;
  await world.advance(1000);

  // Before the client closes its idle session, it cancels the job once more. The store is slow to respond to that.
  const canceling = Promise.withResolvers<void>();
  faults.onCall = (method) => {
    if (method !== 'read') return undefined;
    faults.onCall = undefined;
    canceling.resolve();
    return { replyDelayMs: 2000 };
  };
  await world.settle(canceling.promise);
  // A single acquire would wait behind the cancel, but this many get a commit of their own.
  const acquires = times(50, (index) => pawl.acquire(`lock ${index}`));
  await world.settle(Promise.race(acquires), 1000);
  const leases = await world.settle(Promise.all(acquires));
  await world.advance(5000);
  expect(leases.map(({ signal }) => signal.reason).filter(Boolean)).toEqual([]);
});
