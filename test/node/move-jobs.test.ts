import { expect, it, onTestFinished } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { copyJobs, storedJobs } from '../../src/node/move-jobs.ts';
import { clockAt } from '../releases/clock-at.ts';
import { storeRecords } from '../support/stored-jobs.ts';

/** A store, and a client whose clock is this far ahead. */
async function place(aheadMs = 0) {
  const store = new MemoryStore();
  const engine = memoryEngine({ store });
  const pawl = await connect(memoryEngine({ store }), { clock: clockAt(() => Date.now() + aheadMs) });
  onTestFinished(() => pawl.close().then(() => engine.close()));
  return { store, engine, pawl };
}

it('J9: moving jobs back copies a pause and a resumption, although no tick has run since', async () => {
  const [first, second] = [await place(), await place(1000)];
  for (const name of ['paused', 'resumed']) await first.pawl.skipJob(name, { through: 5, create: true });
  await first.pawl.pauseJob('resumed');
  await copyJobs(await storedJobs(first.engine), second.engine);
  await second.pawl.pauseJob('paused');
  await second.pawl.resumeJob('resumed');
  expect(await copyJobs(await storedJobs(second.engine), first.engine)).toEqual(['paused', 'resumed']);
  expect(await Array.fromAsync(first.pawl.jobs(), ({ status }) => status)).toEqual(['paused', 'waiting']);
});

it('U2, J1: a later tick that an early release has stored without a record replaces the cursor in the target', async () => {
  const [old, target] = [await place(), await place()];
  const lock = { format: 2, permits: null, holders: [], nextTicket: 0, waiting: 0, nextShared: 0 };
  await storeRecords(old.store, { 'lock/job': { ...lock, doneTickMs: 9 } });
  await target.pawl.skipJob('job', { through: 5, create: true });
  await copyJobs(await storedJobs(old.engine), target.engine);
  expect((await target.pawl.inspect('job')).doneTickMs).toBe(9);
});
