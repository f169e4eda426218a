/**
 * One process of bench/fleet.ts. It connects to the server and tells its parent. Each message of the parent is a time in ms. The
 * process acquires and releases locks for this time, and answers with a {@link FleetReport}.
 */

import { advisoryLocks } from '../packages/lab/src/torture/peers/advisory-locks.ts';
import { etcd3Lock } from '../packages/lab/src/torture/peers/etcd3-lock.ts';
import { redlockPackage } from '../packages/lab/src/torture/peers/redlock-package.ts';
import { connect } from '../src/client/connect.ts';
import { barePostgres } from './bare-postgres.ts';
import { type LockClient, TTL_MS } from './contestant.ts';
import { cycle } from './measure.ts';
import { pawlClient } from './pawl-client.ts';

/** How many locks a process uses at the same time. */
const LOCKS = 4;

const CLIENTS = {
  postgres: (port: number) => pawl(`postgres://postgres@127.0.0.1:${port}/postgres`),
  'postgres-bare': barePostgres,
  'advisory-locks': (port: number) => advisoryLocks([port], TTL_MS),
  redis: (port: number) => pawl(`redis://127.0.0.1:${port}`),
  redlock: (port: number) => redlockPackage([port], TTL_MS),
  etcd: (port: number) => pawl(`etcd://127.0.0.1:${port}`),
  etcd3: (port: number) => etcd3Lock([port], TTL_MS),
} satisfies Record<string, (port: number) => Promise<LockClient>>;
export type FleetRow = keyof typeof CLIENTS;

export interface FleetReport {
  /** How long each acquire with its release took. */
  readonly timesMs: number[];
  /** The processor time that this process used, in microseconds. */
  readonly processorUs: number;
}

async function pawl(address: string): Promise<LockClient> {
  return pawlClient(await connect(address));
}

const [row, port, number] = process.argv.slice(2);
const client = await CLIENTS[row as FleetRow](Number(port));
process.on('message', async (forMs: number) => {
  const before = process.cpuUsage();
  const timesMs = await cycle(client, LOCKS, forMs, `process-${number}`);
  const { user, system } = process.cpuUsage(before);
  process.send?.({ timesMs, processorUs: user + system } satisfies FleetReport);
});
process.on('disconnect', () => process.exit());
process.send?.('ready');
