import { connect } from 'pawl';
import { setTimeout as sleep } from 'node:timers/promises';

const pawl = await connect();
const sync = (tick: number) => console.log(new Date(tick));


const stopping = new AbortController();
function stop() {
  stopping.abort();
  void pawl.close({ drainMs: 25_000 });
}
process.on('SIGTERM', stop).on('SIGINT', stop);

const { signal } = stopping;
const pause = (ms: number) => sleep(ms, undefined, { signal }).catch(() => {});
const DAY_MS = 86_400_000;
const everyMs = 2000;
const limits = { waitMs: everyMs, maxHoldMs: 60_000 };
for (let tick = Math.ceil(Date.now() / everyMs) * everyMs; ; tick += everyMs) {
  // Node fires a timer of 25 days or more immediately, so wait one day at a time.
  while (tick - Date.now() > DAY_MS && !signal.aborted) await pause(DAY_MS);
  await pause(Math.max(0, tick - Date.now()));
  if (signal.aborted) break;
  await pawl.oncePer('sync', tick, () => sync(tick), limits).catch(console.error);
}
