import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';

type Tenant = { id: number; plan: 'free' | 'pro' };

const pawl = await connect();
let [running, queued] = [0, 0];
pawl.on('queued', () => queued++);
let finish = Promise.withResolvers<void>();
const reports = {
  async export(_id: number, _options: { signal: AbortSignal }) {
    running += 1;
    await finish.promise;
    running -= 1;
  },
};

const MAX_EXPORTS = { free: 1, pro: 5 };

function runExport(tenant: Tenant, reportId: number) {
  const slots = pawl.semaphore(`exports:${tenant.id}`, MAX_EXPORTS[tenant.plan]);
  return slots.withPermit({ waitMs: 30_000, maxHoldMs: 60_000 }, (lease) =>
    reports.export(reportId, { signal: lease.signal }),
  );
}

/** Asks for six exports for each tenant. @returns how many run while all the others are queued */
async function runningOf(...tenants: Tenant[]) {
  queued = 0;
  finish = Promise.withResolvers();
  const calls = tenants.flatMap((tenant) => [1, 2, 3, 4, 5, 6].map((id) => runExport(tenant, id)));
  while (running + queued < calls.length) await sleep(10);
  const result = running;
  finish.resolve();
  await Promise.all(calls);
  return result;
}

console.log('free', await runningOf({ id: 1, plan: 'free' })); // prints: free 1
console.log('upgraded', await runningOf({ id: 1, plan: 'pro' })); // prints: upgraded 5
console.log('both', await runningOf({ id: 1, plan: 'free' }, { id: 2, plan: 'pro' })); // prints: both 6
await pawl.close();
