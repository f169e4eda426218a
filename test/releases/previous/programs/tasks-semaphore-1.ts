import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';

const pawl = await connect();
let [running, most] = [0, 0];
const reports = {
  async export(_id: number, { signal }: { signal: AbortSignal }) {
    most = Math.max(most, ++running);
    await sleep(500, undefined, { signal });
    running -= 1;
  },
};

const exportSlots = pawl.semaphore('exports', 2);

function runExport(reportId: number) {
  return exportSlots.withPermit({ waitMs: 30_000, maxHoldMs: 60_000 }, (lease) =>
    reports.export(reportId, { signal: lease.signal }),
  );
}

await Promise.all([1, 2, 3, 4].map(runExport));
console.log(most); // prints: 2
await pawl.close();
