/** An application of the suite `job-libraries`: three instances and a Postgres server, whose work can be read at any time. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from 'pg';
import { PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { endProcess } from '../../test/support/servers/server-tools.ts';
import { resources, started } from '../resources.ts';
import { sum } from '../statistics.ts';
import type { Instance, Report } from './instance-process.ts';

export const INSTANCES = 3;
const INSTANCE_PROCESS = join(import.meta.dirname, 'instance-process.ts');
/** Autovacuum would cost an idle server more than Pawl does. */
const SETTINGS = ["shared_preload_libraries = 'pg_stat_statements'", 'autovacuum = off'];
const STATISTICS = `
SELECT coalesce(sum(calls), 0)::float8 AS statements, coalesce(sum(wal_bytes), 0)::float8 AS "walBytes"
FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'`;

/** What an application has done in some time. */
export interface Usage {
  readonly statements: number;
  readonly walBytes: number;
  readonly instancesCpuMs: number;
  readonly serverCpuMs: number;
  /** The time of day at which each run has started. */
  readonly startsMs: readonly number[];
}

/** Measures an application until `end` resolves. */
export type Measure = (end: Promise<unknown>) => Promise<Usage>;

export async function startApplication(instance: Omit<Instance, 'url'>): Promise<Measure> {
  const server = await started(new PostgresServer(SETTINGS));
  const url = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
  const observer = resources.adopt(new Client(url), (client) => client.end());
  await observer.connect();
  await observer.query('CREATE EXTENSION pg_stat_statements');
  const children: ChildProcess[] = [];
  while (children.length < INSTANCES) {
    // graphile-worker has no option for the time zone.
    const child = fork(INSTANCE_PROCESS, [JSON.stringify({ ...instance, url })], { env: { TZ: 'UTC' } });
    resources.defer(() => endProcess(child, 'SIGKILL'));
    await Promise.race([once(child, 'message'), once(child, 'exit')]);
    if (child.exitCode !== null) throw new Error(`An instance of ${instance.library} has failed to start.`);
    children.push(child);
  }
  const readStatistics = async () => (await observer.query(STATISTICS)).rows[0];
  return async (end) => {
    // The server's CPU time leaves out our own queries.
    const [statisticsBefore, before] = [await readStatistics(), await Promise.all(children.map(reportOf))];
    const serverBeforeMs = cpuMsWithChildren(server.pid);
    await end;
    const serverCpuMs = cpuMsWithChildren(server.pid) - serverBeforeMs;
    const [after, statistics] = [await Promise.all(children.map(reportOf)), await readStatistics()];
    return {
      statements: statistics.statements - statisticsBefore.statements,
      walBytes: statistics.walBytes - statisticsBefore.walBytes,
      instancesCpuMs: sum(after.map(({ cpuMs }, i) => cpuMs - before[i].cpuMs)),
      serverCpuMs,
      startsMs: after.flatMap(({ startsMs }, i) => startsMs.slice(before[i].startsMs.length)),
    };
  };
}

async function reportOf(child: ChildProcess): Promise<Report> {
  child.send('report');
  return (await once(child, 'message'))[0];
}

/** Postgres has a process for each connection. Linux adds the time of one that has ended to its parent's, in units of 10 ms. */
function cpuMsWithChildren(pid: number): number {
  const read = (path: string) => readFileSync(`/proc/${path}`, 'utf8');
  for (;;) {
    const children = read(`${pid}/task/${pid}/children`);
    try {
      const living = `${pid} ${children}`.trim().split(' ');
      const livingNs = sum(living.map((each) => Number.parseInt(read(`${each}/schedstat`), 10)));
      const [endedUser, endedSystem] = read(`${pid}/stat`).split(') ')[1].split(' ').slice(13).map(Number);
      return livingNs / 1e6 + (endedUser + endedSystem) * 10;
    } catch (error) {
      // Try again if a child has just ended.
      if (children === read(`${pid}/task/${pid}/children`)) throw error;
    }
  }
}
