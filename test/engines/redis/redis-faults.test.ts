import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../../src/client/open.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { mustCommit, put } from '../../../src/testing/conformance/subject.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { seeEachOther } from '../two-clients.ts';
import { DOCUMENTED_ACL } from './documented-acl.ts';

const NOTHING = { conditions: [], alive: [], puts: [], deletes: [], messages: [] };

async function start() {
  const server = new RedisServer();
  onTestFinished(() => server.stop());
  await server.start();
  const connect = (options = {}) => {
    const client = new Redis({ host: '127.0.0.1', port: server.port, enableReadyCheck: false, ...options });
    onTestFinished(() => client.disconnect());
    return client.on('error', () => {});
  };
  const openEngine = (options = {}, settings = {}) => {
    const engine = redisEngine({ client: connect(options), ...settings });
    onTestFinished(() => engine.close());
    return engine;
  };
  const admin = connect();
  const openAs = async (...rules: string[]) => {
    await admin.call('ACL', 'SETUSER', 'app', 'reset', 'on', '>dummy', 'resetchannels', ...rules);
    return openEngine({ username: 'app', password: 'dummy' });
  };
  return { admin, openEngine, openAs };
}

const rightsOf = async (engine) => (await engine.check()).find(({ setting }) => setting.startsWith('rights'));

describe.skipIf(!haveRedis())('faults of Redis', () => {
  it('L3: a user without channel permissions can lock and wait, and check() names what is missing', async () => {
    const { openAs } = await start();
    const [one, other] = [await openAs('~*', '+@all'), await openAs('~*', '+@all')];
    expect(await one.openSession('short', 1000)).toBe(true);
    await mustCommit(one, { ...put('x', 'any'), messages: [{ inbox: 'nobody', text: 'hello' }] });
    expect((await rightsOf(one)).warning).toMatch(
      /late. Allow PUBLISH, SUBSCRIBE, and the channels &\{pawl\}:inbox:\*/,
    );
    await seeEachOther(one, other);
  }, 20_000);

  it('the documented ACL is sufficient, and check() names each missing command without writing anything', async () => {
    const { admin, openAs } = await start();
    const rules = DOCUMENTED_ACL;
    const engine = await openAs(...rules);
    expect(await rightsOf(engine)).toEqual({ setting: 'rights complete', warning: null });
    await seeEachOther(engine, await openAs(...rules));
    const lacking = await openAs(...rules, '-zadd', '-incrby');
    await lacking.list('', 1);
    const stored = async () => [await admin.get('{pawl}:version'), await admin.hgetall('{pawl}:state')];
    const before = await stored();
    expect((await rightsOf(lacking)).warning).toBe('some calls will fail. Allow INCRBY, ZADD');
    expect(await stored()).toEqual(before);
  });

  it('C2, L5: at maxmemory, acquires fail, but renewals, releases and reads by a new client work', async () => {
    const { admin, openEngine } = await start();
    const engine = openEngine();
    const pawl = open(engine);
    const lease = await pawl.acquire('held');
    await engine.openSession('s', 60_000);
    await admin.config('SET', 'maxmemory', '1');
    await expect(pawl.tryAcquire('new')).rejects.toMatchObject({ outcome: 'definite' });
    expect(await engine.keepAlive(['s'])).toEqual(new Set(['s']));
    const newcomer = open(openEngine());
    expect(await newcomer.inspect('held')).toMatchObject({ holders: [{ token: lease.token }] });
    await lease.release();
    expect(await newcomer.inspect('held')).toMatchObject({ holders: [] });
    for (const each of [pawl, newcomer]) await each.close();
  });

  it.each(['the last writes', 'everything'])(
    'S1: versions rise on a server without a replication id that lost %s',
    async (lost) => {
      const { admin, openAs } = await start();
      const engine = await openAs('~*', '+@all', '-info');
      const early = await mustCommit(engine, put('x', 'any'));
      let last = early;
      for (let i = 0; i < 20; i += 1) last = await mustCommit(engine, put('x', 'any'));
      await (lost === 'everything' ? admin.flushall() : admin.set('{pawl}:version', `${early}`));
      // No failover is faster than this.
      await sleep(10);
      expect(await mustCommit(engine, put('x', 'any'))).toBeGreaterThan(last);
    },
  );

  it('S1: versions rise after restores into the running server, and after a FLUSHALL', async () => {
    const { admin, openEngine } = await start();
    const engine = openEngine();
    let last = await mustCommit(engine, put('x', 'any'));
    const keys = await admin.keys('*');
    const copy = await Promise.all(keys.map((key) => admin.dumpBuffer(key)));
    for (let round = 0; round < 10; round += 1) {
      await admin.flushall();
      if (round % 3 > 0) for (const [i, key] of keys.entries()) await admin.restore(key, 0, copy[i]);
      // No restore is faster than this.
      await sleep(2);
      for (let i = 0; i < 3; i += 1) {
        const version = await mustCommit(engine, put('x', 'any'));
        expect(version).toBeGreaterThan(last);
        last = version;
      }
    }
  });

  it('a read-only engine writes nothing, needs no write permission, and works on a replica', async () => {
    const { admin, openEngine } = await start();
    await admin.call('ACL', 'SETUSER', 'viewer', 'on', '>dummy', '~*', '+@all', '-@write');
    const reader = (keyPrefix = '') =>
      openEngine({ username: 'viewer', password: 'dummy', keyPrefix }, { readOnly: true });
    for (const keyPrefix of ['', 'app:']) expect(await reader(keyPrefix).list('', 10)).toEqual([]);
    expect(await admin.keys('*')).toEqual([]);
    const writer = openEngine();
    await writer.openSession('s', 60_000);
    await mustCommit(writer, put('x', 'any'));
    const primary = new RedisServer();
    onTestFinished(() => primary.stop());
    await primary.start(false, ['--repl-diskless-sync-delay', '600']);
    await admin.replicaof('127.0.0.1', primary.port);
    expect(await reader().list('', 10)).toMatchObject([{ key: 'x' }]);
    expect([...(await reader().timesLeft(['s', 'gone'])).keys()]).toEqual(['s']);
  });

  it('a write is atomic even if it has more keys than Lua can pass to one command', async () => {
    const engine = (await start()).openEngine();
    const keys = Array.from({ length: 9000 }, (_, i) => `k${i}`);
    const expecting = (version) => keys.map((key) => ({ key, version }));
    const create = {
      ...NOTHING,
      conditions: expecting(null),
      puts: keys.map((key) => ({ key, value: key })),
    };
    await mustCommit(engine, put('k8999', 'any'));
    expect(await engine.commit([create])).toEqual([{ kind: 'conflict', keys: ['k8999'] }]);
    await mustCommit(engine, { ...NOTHING, deletes: ['k8999'] });
    const version = await mustCommit(engine, create);
    expect(await engine.list('', 10_000)).toEqual(
      keys.toSorted().map((key) => ({ key, value: key, version })),
    );
    await mustCommit(engine, { ...NOTHING, conditions: expecting(version), deletes: keys });
    expect(await engine.list('', 1)).toEqual([]);
  });

  it('a new engine deletes only the stored commit responses that are over a minute old', async () => {
    const { admin, openEngine } = await start();
    await mustCommit(openEngine(), put('x', 'any'));
    await admin.hset('{pawl}:state', 'answer:old', `7 ${Math.floor(Date.now() / 1000) - 120} 7`);
    await openEngine().list('', 1);
    const answers = (await admin.hkeys('{pawl}:state')).filter((field) => field.startsWith('answer:'));
    expect(answers).toEqual([expect.stringMatching(/^answer:[0-9a-f]{24}$/)]);
  });
});
