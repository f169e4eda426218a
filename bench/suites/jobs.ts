/** What a job's tick and a listing of many jobs cost, through each interface. Use `--previous` to compare them with that release. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { clockAt } from '../../test/releases/clock-at.ts';
import type { Release } from '../../test/releases/release.ts';
import { havePostgres, PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { perRelease } from '../packages.ts';
import { connected, resources, started, suite, temporaryFolder } from '../resources.ts';
import { isChosen, scaled } from '../settings.ts';
import { compare, repeat, type Task } from '../turns.ts';

const DAY_MS = 86_400_000;
/** Longer than the suite, so that no further tick falls due. */
const PERIOD_MS = 300 * DAY_MS;
const SIZES = [scaled(1000), scaled(10_000)];

const STORES = {
  Redis: async () => `redis://127.0.0.1:${(await started(new RedisServer())).port}`,
  Postgres: async () =>
    `postgres://postgres@127.0.0.1:${(await started(new PostgresServer())).port}/postgres`,
  SQLite: async () => join(resources.use(temporaryFolder()).path, 'locks.db'),
};

await suite(haveRedis() && havePostgres(), async () => {
  for (const [kind, start] of Object.entries(STORES)) {
    if (!isChosen(kind)) continue;
    const urls = await perRelease(start);
    const measure = async (title: string, taskOf: (release: Release, url: string) => Promise<Task>) => {
      const turns = await perRelease(async (release) => {
        const task = await taskOf(release, urls[release.name]);
        return (forMs: number) => repeat(task, 1, forMs);
      });
      await compare(`${kind}: ${title}`, turns);
    };
    await measure('a tick of every', tickOfEvery);
    await measure('a tick of oncePer', async (release, url) => {
      const pawl = await connected(release, url);
      return (id) => pawl.oncePer('report', { exactly: id }, () => {});
    });
    for (const [i, size] of SIZES.entries()) {
      await perRelease((release) => addJobs(release, urls[release.name], SIZES[i - 1] ?? 0, size));
      await measure(`pawl.jobs() with ${size} jobs`, async (release, url) => {
        const pawl = await connected(release, url);
        return () => Array.fromAsync(pawl.jobs());
      });
      await measure(`pawl jobs with ${size} jobs`, async (release, url) => {
        const options = { env: { PATH: process.env.PATH }, maxBuffer: Number.POSITIVE_INFINITY };
        return () => execFileSync(process.execPath, [release.bin, 'jobs', '--db', url], options);
      });
    }
  }
});

/** Records schedules as an instance would have done `agoMs` ago, so that they owe their ticks since then. */
async function register(
  release: Release,
  url: string,
  names: readonly string[],
  periodMs: number,
  agoMs: number,
) {
  const { connect } = await release.load('pawl');
  const startMs = Math.floor((Date.now() - agoMs) / periodMs) * periodMs + 1;
  await using pawl = await connect(url, { clock: clockAt(() => startMs) });
  for (const name of names) pawl.every(name, periodMs, () => {}, { onCrash: 'repeat' });
  for (const name of names) while ((await pawl.inspect(name)).job === undefined) await sleep(20);
}

/** The job has a long backlog, and each task lets it end one run and start the next. */
async function tickOfEvery(release: Release, url: string): Promise<Task> {
  await register(release, url, ['billing'], 1000, DAY_MS);
  const pawl = await connected(release, url);
  let [start, end] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const run = () => {
    end = Promise.withResolvers();
    start.resolve();
    return end.promise;
  };
  pawl.every('billing', 1000, run, { onCrash: 'repeat', catchUpMs: 2 * DAY_MS, ttlMs: DAY_MS });
  resources.defer(() => pawl.close({ drainMs: 0 }));
  await start.promise;
  return () => {
    start = Promise.withResolvers();
    end.resolve();
    return start.promise;
  };
}

/** Adds jobs of `every` that have each run one tick. */
async function addJobs(release: Release, url: string, from: number, to: number): Promise<void> {
  const names = Array.from({ length: to - from }, (_, i) => `digest:${from + i}`);
  await register(release, url, names, PERIOD_MS, PERIOD_MS);
  await using pawl = await (await release.load('pawl')).connect(url);
  let runs = 0;
  for (const name of names) pawl.every(name, PERIOD_MS, () => (runs += 1), { onCrash: 'repeat' });
  while (runs < names.length) await sleep(20);
}
