/**
 * Measures many processes that use one server. Each process has a few locks that no other process uses. The output says how often
 * all processes together acquire and release a lock, and how long this takes. Each result is the median of three runs.
 * Run nothing else at the same time.
 *
 *   node bench/fleet.ts [--processes 50] [--seconds 15] [--only NAME,…]
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { EtcdServer, haveEtcd } from '../test/engines/etcd-server.ts';
import { havePostgres, PostgresServer } from '../test/engines/postgres-server.ts';
import { haveRedis, RedisServer } from '../test/engines/redis-server.ts';
import { endProcess } from '../test/engines/server-tools.ts';
import type { FleetReport, FleetRow } from './fleet-process.ts';
import { medianRun, quantiles } from './measure.ts';
import { connectPostgres } from './postgres-pool.ts';
import { machineTimeUs } from './processor-time.ts';

const PROCESS = fileURLToPath(new URL('./fleet-process.ts', import.meta.url));

interface Store {
  readonly rows: readonly FleetRow[];
  available(): boolean;
  start(): Promise<{ readonly port: number; stop(): Promise<void> }>;
}

/** The servers to measure. `rows` names an engine of Pawl, and a lock of another project that uses the same server. */
const STORES: readonly Store[] = [
  {
    rows: ['postgres', 'postgres-bare', 'advisory-locks'],
    available: havePostgres,
    start: async () => {
      const server = new PostgresServer();
      await server.start();
      // An advisory lock needs its own connection for as long as it is held. So allow more connections.
      const pool = connectPostgres(server.port, 1);
      await pool.query('ALTER SYSTEM SET max_connections = 600');
      await pool.end();
      await server.kill();
      await server.start();
      return server;
    },
  },
  {
    rows: ['redis', 'redlock'],
    available: haveRedis,
    start: async () => {
      const server = new RedisServer();
      await server.start();
      return server;
    },
  },
  {
    rows: ['etcd', 'etcd3'],
    available: haveEtcd,
    start: async () => {
      const server = new EtcdServer();
      await server.start();
      return { port: server.port(0), stop: () => server.stop() };
    },
  },
];

const { values } = parseArgs({
  options: {
    processes: { type: 'string', default: '50' },
    // In 5 s, each process makes too few calls for Node to optimize its code.
    seconds: { type: 'string', default: '15' },
    only: { type: 'string' },
  },
});
const processes = Number(values.processes);
const only = values.only?.split(',');

for (const store of STORES) {
  const rows = store.rows.filter((row) => only === undefined || only.includes(row));
  if (rows.length === 0) continue;
  if (!store.available()) {
    console.log(`skipped: no server for ${rows.join(' and ')}`);
    continue;
  }
  const server = await store.start();
  try {
    for (const row of rows) await measure(row, server.port);
  } finally {
    await server.stop();
  }
}

async function measure(row: FleetRow, port: number): Promise<void> {
  const fleet = Array.from({ length: processes }, (_, i) => fork(PROCESS, [row, `${port}`, `${i}`]));
  try {
    await Promise.all(fleet.map(nextMessage));
    // The first run only warms up.
    await run(fleet);
    const { perSecond, p50Ms, p99Ms, slowest, clientUs, restUs } = await medianRun(() => run(fleet));
    console.log(
      `${row.padEnd(15)} ${processes} processes: ${perSecond.toFixed(0).padStart(6)} cycles/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms; the slowest process ${slowest.toFixed(1)} cycles/s;`,
      `processor time a cycle: client ${clientUs.toFixed(0)} µs, store and system ${restUs.toFixed(0)} µs`,
    );
  } finally {
    await Promise.all(fleet.map((child) => endProcess(child, 'SIGKILL')));
  }
}

/** Lets all processes acquire and release locks at the same time. */
async function run(fleet: readonly ChildProcess[]) {
  const [startedAt, beforeUs] = [performance.now(), machineTimeUs()];
  for (const child of fleet) child.send(Number(values.seconds) * 1000);
  const reports = (await Promise.all(fleet.map(nextMessage))) as FleetReport[];
  const seconds = (performance.now() - startedAt) / 1000;
  const timesMs = reports.flatMap((report) => report.timesMs);
  const clientUs = reports.reduce((sum, report) => sum + report.processorUs, 0) / timesMs.length;
  return {
    perSecond: timesMs.length / seconds,
    ...quantiles(timesMs),
    slowest: Math.min(...reports.map((report) => report.timesMs.length)) / seconds,
    clientUs,
    restUs: (machineTimeUs() - beforeUs) / timesMs.length - clientUs,
  };
}

function nextMessage(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.once('exit', () => reject(new Error('A process of the fleet ended without an answer.')));
  });
}
