import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { finishWithRetries } from '../../src/once/finish-retries.ts';
import { mongodbOnceStore, mysqlOnceStore, postgresOnceStore } from '../../src/once/index.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbServer } from '../support/servers/mongodb-server.ts';
import { MongodbTrio } from '../support/servers/mongodb-trio.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { expectRecordedDespite } from './interrupted-payment.ts';
import { slowClock } from './slow-clock.ts';

function closing(client) {
  onTestFinished(() => (client.end ?? client.close).call(client));
  return client;
}

/** Unlike a crash, a shutdown removes the server's Unix socket. */
async function shutDown({ pid }, signal: NodeJS.Signals): Promise<void> {
  process.kill(pid, signal);
  await vi.waitFor(() => expect(() => process.kill(pid, 0)).toThrow(), 60_000);
}

const inPostgres = (host, port) =>
  postgresOnceStore(closing(new pg.Pool({ host, port, user: 'postgres' }).on('error', () => {})));
const POSTGRES = {
  TCP: ({ port }) => inPostgres('127.0.0.1', port),
  'a Unix socket': ({ folder, port }) => inPostgres(folder, port),
};
const MYSQL = {
  TCP: ({ address }) => mysqlOnceStore(closing(createPool(address))),
  'a Unix socket': ({ address, folder }) =>
    mysqlOnceStore(closing(createPool({ uri: address, socketPath: `${folder}/mysqld.sock` }))),
};
const MONGODB = {
  TCP: ({ address }) =>
    mongodbOnceStore(closing(new MongoClient(address, { serverSelectionTimeoutMS: 3000 }))),
};
const SERVERS = [
  { kind: 'Postgres', have: havePostgres, Server: PostgresServer, stores: POSTGRES, signal: 'SIGINT' },
  { kind: 'MariaDB', have: haveMariadb, Server: MariadbServer, stores: MYSQL, signal: 'SIGTERM' },
  { kind: 'MySQL', have: haveMysql, Server: MysqlServer, stores: MYSQL, signal: 'SIGTERM' },
  { kind: 'MongoDB', have: haveMongodb, Server: MongodbServer, stores: MONGODB, signal: 'SIGTERM' },
].filter(({ have }) => have());

describe.each(SERVERS)('once on $kind', ({ Server, stores, signal }) => {
  const server = new Server();
  beforeAll(() => server.start(), 120_000);
  afterAll(() => server.stop());

  it.each(Object.keys(stores))('records its result through a restart, over %s', (transport) =>
    expectRecordedDespite(
      stores[transport](server),
      () => shutDown(server, signal),
      () => server.start(),
    ),
  );
});

describe.skipIf(!haveMongodb())('once on a MongoDB replica set', () => {
  const trio = new MongodbTrio();
  beforeAll(() => trio.start().then(() => trio.replicate()), 180_000);
  afterAll(() => trio.stop());
  const connectToPrimary = () =>
    closing(new MongoClient(`mongodb://127.0.0.1:${trio.port}/test?directConnection=true`));

  it.each([
    ["the driver's socketTimeoutMS", { blockConnection: true, blockTimeMS: 6000 }],
    ['PrimarySteppedDown', { errorCode: 189 }],
    ['InterruptedDueToReplStateChange', { errorCode: 11602 }],
  ])('records its result after %s', async (_, fault) => {
    await mongodbOnceStore(connectToPrimary()).unfinished();
    const store = mongodbOnceStore(closing(new MongoClient(trio.address(), { socketTimeoutMS: 3000 })));
    const admin = connectToPrimary().db('admin');
    const data = { failCommands: ['findAndModify'], ...fault };
    const failNextWrite = () =>
      admin.command({ configureFailPoint: 'failCommand', mode: { times: 1 }, data });
    await expectRecordedDespite(store, failNextWrite, () => {});
  });

  it('records its result if a planned failover interrupts the write', async () => {
    const store = mongodbOnceStore(closing(new MongoClient(trio.address())), { collection: 'failover' });
    const primary = connectToPrimary();
    const failOverDuringWrite = async () => {
      await expect.poll(() => primary.db().collection('failover').countDocuments({ done: true })).toBe(1);
      await primary.db('admin').command({ replSetStepDown: 60, force: true });
      await trio.cutOff(false);
      await trio.elect();
    };
    let failover: Promise<void>;
    const interrupt = async () => {
      // Without replication, the write waits for a majority until the primary steps down.
      await trio.cutOff(true);
      failover = failOverDuringWrite();
    };
    await expectRecordedDespite(store, interrupt, () => failover);
  });

  it("records its result if the driver hasn't noticed a planned failover yet", async () => {
    const options = { serverMonitoringMode: 'poll', heartbeatFrequencyMS: 600_000 };
    const store = mongodbOnceStore(closing(new MongoClient(trio.address(), options)));
    await expectRecordedDespite(
      store,
      // While it connects, the driver can schedule another check for 500 ms later, which would notice the election.
      () => sleep(1500).then(() => trio.elect()),
      () => {},
    );
  });

  it("O4: doesn't count a server that has become read-only as a short interruption", async () => {
    const client = connectToPrimary();
    const store = mongodbOnceStore(client);
    await store.unfinished();
    const finish = vi.spyOn(store, 'finish');
    await client.db('admin').command({ replSetStepDown: 60, force: true });
    await expect(finishWithRetries(slowClock, store, 'k', '1', undefined)).rejects.toMatchObject({
      codeName: 'NotWritablePrimary',
    });
    expect(finish).toHaveBeenCalledOnce();
  });
});
