import { setTimeout as sleep } from 'node:timers/promises';
import { clockAt } from '../clock-at.ts';
import { openWith } from '../stores.ts';

const HOUR_MS = 3_600_000;
/** The schedules' clock, which stands at half past the hour, so that no real tick passes while they are saved. */
const START_MS = Date.UTC(2026, 0, 1, 12, 30);

/**
 * Two hourly jobs of `every`, and two records of `once` with the input `{ cents: 500 }`. The job `waiting` has been started but
 * has never run, and `hourly` has run one tick. The key `paid` has a result, and the run of `failed` has thrown.
 */
export async function schedulesAndInputs(release, store) {
  const { engine, once } = await openWith(release, store);
  const input = { cents: 500 };
  await once('paid', () => 'receipt', { input });
  await once('failed', () => Promise.reject(new Error('crash')), { input }).catch(() => {});

  let nowMs = START_MS;
  const { connect } = await release.load('pawl');
  const pawl = await connect(engine, { clock: clockAt(() => nowMs) });
  const start = async (name: string, isReady: (state) => boolean) => {
    const stop = new AbortController();
    pawl.every(name, HOUR_MS, () => {}, { onCrash: 'repeat', signal: stop.signal });
    while (!isReady(await pawl.inspect(name))) await sleep(20);
    stop.abort();
  };
  const [markMs, tickMs] = [START_MS - HOUR_MS / 2, START_MS + HOUR_MS / 2];
  // A job that hasn't run has a registration, or in the older layout, a done tick that marks its start.
  for (const name of ['waiting', 'hourly'])
    await start(name, ({ job, doneTickMs }) => job?.ticksAfterMs !== undefined || doneTickMs === markMs);
  nowMs += HOUR_MS;
  await start('hourly', ({ doneTickMs }) => doneTickMs === tickMs);
  return { input, markMs, tickMs };
}
