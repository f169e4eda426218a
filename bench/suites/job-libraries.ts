/**
 * What ten cron jobs cost on Postgres with `every`, graphile-worker and pg-boss, in an idle minute and in one with a tick. Those
 * libraries schedule whole minutes, so the contestants are measured in the same minutes, each on its own server. It needs Linux.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { installedOnce } from '../../test/support/servers/installed-once.ts';
import { havePostgres } from '../../test/support/servers/postgres-server.ts';
import { INSTANCES, type Measure, startApplication, type Usage } from '../job-libraries/application.ts';
import { PACKAGES } from '../packages.ts';
import { suite } from '../resources.ts';
import { quick } from '../settings.ts';
import { median, sum } from '../statistics.ts';
import { printTable } from '../table.ts';

const PEERS = { 'graphile-worker': '0.18.1', 'pg-boss': '12.45.0' };
const JOBS = 10;
const MINUTE_MS = 60_000;
/** The first tick isn't counted, because it runs code for the first time. */
const MINUTES = quick ? ['tick', 'idle'] : ['first tick', 'idle', 'tick', 'idle', 'tick'];
/** A measurement begins this long before its minute. */
const LEAD_MS = 3000;
const MAX_START_MS = 45_000;

interface Contestant {
  readonly name: string;
  readonly library: string;
  /** Pawl's ticks come some seconds into the minute, so that they don't compete with the others' for the CPU. */
  readonly second?: number;
}

const CONTESTANTS: readonly Contestant[] = [
  ...PACKAGES.map((release, i) => ({
    name: release.name,
    library: release.resolve('pawl'),
    second: 4 + 4 * i,
  })),
  ...Object.keys(PEERS).map((name) => ({ name, library: name })),
];

await suite(havePostgres() && process.platform === 'linux', async () => {
  const packages = Object.entries(PEERS).map(([name, version]) => `${name}@${version}`);
  const install = 'npm install --prefix . --ignore-scripts --no-audit --no-fund "$@"';
  const peersFolder = installedOnce(packages.join('-'), install, ...packages);

  const firstMs = Math.ceil((Date.now() + MAX_START_MS) / MINUTE_MS) * MINUTE_MS;
  const minutes = MINUTES.map((kind, i) => ({ kind, atMs: firstMs + i * MINUTE_MS }));
  const ticks = minutes
    .filter(({ kind }) => kind !== 'idle')
    .map(({ atMs }) => new Date(atMs).getUTCMinutes());
  const applications: Measure[] = [];
  for (const { library, second = '' } of CONTESTANTS) {
    const cron = `${second} ${ticks.join(',')} * * * *`.trim();
    applications.push(await startApplication({ library, peersFolder, jobs: JOBS, cron }));
  }

  await sleepUntil(firstMs - LEAD_MS);
  const measured: { kind: string; atMs: number; usages: Usage[] }[] = [];
  for (const minute of minutes) {
    const end = sleepUntil(minute.atMs + MINUTE_MS - LEAD_MS);
    measured.push({ ...minute, usages: await Promise.all(applications.map((measure) => measure(end))) });
  }

  const rows = CONTESTANTS.map(({ name, second = 0 }, i) => {
    const [idle, busy] = ['idle', 'tick'].map((wanted) => measured.filter(({ kind }) => kind === wanted));
    const delaysMs = busy.flatMap(({ atMs, usages }) =>
      usages[i].startsMs.map((ms) => ms - atMs - 1000 * second),
    );
    if (!quick && delaysMs.length !== JOBS * busy.length)
      throw new Error(`${name} has started ${delaysMs.length} runs instead of ${JOBS * busy.length}.`);
    const [idleCosts, tickCosts] = [idle, busy].map((some) => meanCosts(some.map(({ usages }) => usages[i])));
    return {
      idle: [name, ...idleCosts.map((cost) => 60 * cost)],
      tick: [name, ...tickCosts, delaysMs.length > 0 ? median(delaysMs) : 'no run'],
      hourly: [name, ...idleCosts.map((cost, column) => 59 * cost + tickCosts[column])],
    };
  });
  const title = `${JOBS} jobs on ${INSTANCES} instances`;
  const head = ['', 'statements', 'KB of WAL', 'CPU ms', 'of which in Postgres'];
  printTable(`${title}: an idle hour`, [head, ...rows.map(({ idle }) => idle)]);
  printTable(`${title}: a minute with a tick`, [[...head, 'ms late, p50'], ...rows.map(({ tick }) => tick)]);
  printTable(`${title}: an hour with one tick`, [head, ...rows.map(({ hourly }) => hourly)]);
});

function meanCosts(usages: readonly Usage[]): number[] {
  const mean = (costOf: (usage: Usage) => number) => sum(usages.map(costOf)) / usages.length;
  return [
    mean(({ statements }) => statements),
    mean(({ walBytes }) => walBytes / 1000),
    mean(({ instancesCpuMs, serverCpuMs }) => instancesCpuMs + serverCpuMs),
    mean(({ serverCpuMs }) => serverCpuMs),
  ];
}

function sleepUntil(atMs: number): Promise<void> {
  return sleep(Math.max(0, atMs - Date.now()));
}
