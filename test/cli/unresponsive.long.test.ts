import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createConnection } from 'mysql2/promise';
import pg from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { TcpProxy } from '../../packages/lab/src/torture/tcp-proxy.ts';
import { TIMEOUT_MS } from '../../src/once/statement-queue.ts';
import { Gateway } from '../engines/gateway.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const SLOW_QUERY_MS = TIMEOUT_MS + 5000;
const haveServers = havePostgres() && haveMysql() && haveMongodb() && haveRedis();

/** Runs a command, and stalls all of its connections, old and new, once it has sent `trigger`. */
async function expectFailure(command: string, url: string, trigger: string): Promise<void> {
  const { port } = new URL(url);
  const proxy = new TcpProxy(Number(port));
  const gateway = await new Gateway(await proxy.listen()).start();
  gateway.onMessage = (data) => data.includes(trigger) && proxy.set('stall');
  const { code, stderr } = await bench.start([...command.split(' '), url.replace(port, `${gateway.port}`)])
    .ended;
  proxy.close();
  await gateway.stop();
  expect.soft(code, `${command} ${url}: ${stderr}`).toBe(69);
}

/** Runs `pawl once ls` while its query is blocked, and calls `unblock` once the query has waited longer than any timeout. */
async function expectToWaitForSlowQuery(url: string, unblock?: () => Promise<unknown>): Promise<void> {
  const { port } = new URL(url);
  const gateway = await new Gateway(Number(port)).start();
  const running = bench.start(['once', 'ls', '--db', url.replace(port, `${gateway.port}`)]);
  await expect.poll(() => gateway.messages, { timeout: 120_000 }).toBeGreaterThan(0);
  await sleep(SLOW_QUERY_MS);
  expect.soft(running.child.exitCode, url).toBeNull();
  await unblock?.();
  expect.soft(await running.ended, url).toMatchObject({ code: 0 });
  await gateway.stop();
}

// Each case takes up to a minute of real time, so they all run concurrently in one test.
it.skipIf(!haveServers)(
  'commands that only read give up on an unresponsive database, but wait for a slow query',
  async () => {
    const servers = [
      new PostgresServer(),
      new MysqlServer(),
      new MongodbReplicaSet(1, ['--setParameter=enableTestCommands=1']),
      new RedisServer(),
    ] as const;
    for (const server of servers) onTestFinished(() => server.stop());
    await Promise.all(servers.map((server) => server.start()));
    const postgres = `postgres://postgres@127.0.0.1:${servers[0].port}/postgres`;
    // The gateway has to read the statements.
    const mysql = `${servers[1].address}?ssl=false`;
    const mongodb = servers[2].members[0].address;
    const redis = `redis://127.0.0.1:${servers[3].port}`;
    for (const url of [postgres, mysql, mongodb]) await bench.run('migrate', '--db', url);

    const pgClient = new pg.Client(postgres);
    await pgClient.connect();
    await pgClient.query('BEGIN; LOCK pawl_once');
    const mysqlClient = await createConnection(mysql);
    await mysqlClient.query('LOCK TABLES pawl_once WRITE');
    const mongoClient = new MongoClient(mongodb);
    onTestFinished(() => mongoClient.close());
    await mongoClient.db('admin').command({
      configureFailPoint: 'failCommand',
      mode: { times: 1 },
      data: {
        failCommands: ['find', 'aggregate'],
        appName: 'slow',
        blockConnection: true,
        blockTimeMS: SLOW_QUERY_MS + 5000,
      },
    });

    await Promise.all([
      expectFailure('once ls --db', postgres, ''),
      expectFailure('fence report --db', postgres, 'SELECT'),
      expectFailure('token-floor --from', redis, 'SCAN'),
      ...[postgres, mysql, mongodb].map((url) => expectFailure('once ls --db', url, 'pawl_once')),
      ...[postgres, mysql, mongodb, redis].map((url) => expectFailure('ls --db', url, 'pawl')),
      expectToWaitForSlowQuery(postgres, () => pgClient.end()),
      expectToWaitForSlowQuery(mysql, () => mysqlClient.end()),
      expectToWaitForSlowQuery(`${mongodb}&appName=slow`),
    ]);
  },
  300_000,
);
