import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { MAX_SILENCE_MS } from '../../src/engines/last-response.ts';
import { connect } from '../../src/index.ts';
import { EtcdServer, haveEtcd } from '../support/servers/etcd-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { haveZooKeeper, ZooKeeperServer } from '../support/servers/zookeeper-server.ts';
import { Gateway } from './gateway.ts';

const STORES = [
  {
    name: 'MySQL',
    have: haveMysql,
    make: () => new MysqlServer(),
    portOf: ({ port }) => port,
    form: 'mysql://root@HOST/test?ssl=false',
  },
  {
    name: 'MongoDB',
    have: haveMongodb,
    make: () => new MongodbReplicaSet(),
    portOf: ({ members }) => members[0].port,
    form: 'mongodb://HOST/test?directConnection=true',
  },
  {
    name: 'etcd',
    have: haveEtcd,
    make: () => new EtcdServer(),
    portOf: (etcd) => etcd.port(0),
    form: 'etcd://HOST',
  },
  {
    name: 'ZooKeeper',
    have: haveZooKeeper,
    make: () => new ZooKeeperServer(),
    portOf: ({ port }) => port,
    form: 'zookeeper://HOST',
  },
].filter(({ have }) => have());

describe.concurrent.each(STORES)(
  'a client of $name',
  { timeout: 120_000 },
  ({ name, make, portOf, form }) => {
    const server = make();
    beforeAll(() => server.start(), 600_000);
    afterAll(() => server.stop());
    const newGateway = async () => {
      const gateway = await new Gateway(portOf(server)).start();
      return Object.assign(gateway, { [Symbol.asyncDispose]: () => gateway.stop() });
    };
    const connectAt = (port: number) => connect(form.replace('HOST', `127.0.0.1:${port}`));

    it('C3: works at once after a gateway has dropped its idle connections, and keeps its new lease', async ({
      expect,
    }) => {
      await using gateway = await newGateway();
      await using pawl = await connectAt(gateway.port);
      // This opens the connections for renewals and messages too.
      await pawl.withLock('before', { ttlMs: 8000 }, () => sleep(3000));
      await sleep(15_000);
      gateway.dropInSilence();
      await sleep(MAX_SILENCE_MS);
      const lease = await pawl.acquire('after', { waitMs: 0 });
      await sleep(7000);
      expect([lease.state, lease.signal.aborted]).toEqual(['held', false]);
    });

    it('sends nothing 15 s after its last lock, apart from the heartbeats of a driver', async ({
      expect,
    }) => {
      await using gateway = await newGateway();
      await using pawl = await connectAt(gateway.port);
      await Promise.all([1, 2].map(() => pawl.withLock('idle', () => sleep(3500))));
      await sleep(17_000);
      const sent = [];
      gateway.onMessage = (data) => sent.push(String(data));
      await sleep(12_000);
      expect(sent.filter((chunk) => !/hello|ismaster/i.test(chunk))).toEqual([]);
      await pawl.withLock('idle', () => {});
    });

    it.runIf(name === 'MySQL')(
      'sends at most 5 queries per second while it waits for a lock, and no two are identical',
      async ({ expect }) => {
        await using gateway = await newGateway();
        await using leader = await connectAt(portOf(server));
        await using standby = await connectAt(gateway.port);
        const lease = await leader.acquire('leader');
        const waiting = standby.acquire('leader', { waitMs: 100_000 });
        await sleep(6000);
        const sent = [];
        gateway.onMessage = (data) => sent.push(String(data));
        await sleep(20_000);
        const queries = sent.filter((text) => text.includes('pawl_'));
        expect(sent.length).toBeLessThanOrEqual(100);
        expect(new Set(queries).size).toBe(queries.length);
        await lease.release();
        await waiting;
      },
    );
  },
);
