import type { World } from '../client/world.ts';

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
export const fail = () => Promise.reject(new Error('The provider is down.'));
/** A schedule's function for the same time of each day. */
export const dailyAt = (hour: number) => (after: Date) =>
  new Date((Math.floor((after.getTime() - hour * HOUR) / DAY) + 1) * DAY + hour * HOUR);

/** Simulated time begins at midnight, and each scene half a minute later. Ticks are recorded as hours since that midnight. */
export async function scene(world: World) {
  const clock = world.time.clock();
  const midnightMs = clock.wallMs();
  const runs: number[] = [];
  const entries = [];
  await world.advance(30_000);
  // A node only saves messages if its store is in another process.
  const wrap = (engine) => Object.assign(engine, { isInProcess: false });
  const client = (options = {}) => world.process({ wrap, log: (entry) => entries.push(entry), ...options });
  const record = (_lease, tick: Date) => runs.push((tick.getTime() - midnightMs) / HOUR);
  /** Starts an instance with the schedule. */
  async function start(onCrash: string, { when = HOUR, work, aheadMs = 0, defaults, ...settings } = {}) {
    const instance = client({ defaults });
    instance.clock.jumpWall(aheadMs);
    const job = (lease, tick) => record(lease, tick) && work?.(lease, instance.clock);
    instance.pawl.every('job', when, job, { onCrash, ttlMs: 300_000, ...settings });
    await world.advance(2000);
    return { ...instance, close: () => world.settle(instance.pawl.close()) };
  }
  const logged = (event: string) =>
    entries.flatMap((entry) => (entry.event === event ? [entry.message] : [])).join('\n');
  const at = (hour: number) => midnightMs + hour * HOUR;
  const until = (hour: number) => world.advance(Math.round(at(hour) - clock.wallMs()));
  return { world, runs, entries, client, record, start, logged, at, until };
}
