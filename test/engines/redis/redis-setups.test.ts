import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { evictionOf } from '../../../src/engines/redis/eviction.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { connect, createPawl } from '../../../src/index.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { withScriptsChanged } from './changed-scripts.ts';
import { DOCUMENTED_ACL, documentedUser } from './documented-acl.ts';

const EVICTS = {
  code: 'PAWL_STORE_UNUSABLE',
  retryable: false,
  message: expect.stringContaining('allkeys-lru'),
};
const limited = (policy: string) => ['--maxmemory', '100mb', '--maxmemory-policy', policy];

/** Starts a server. @returns a function that creates clients for it */
async function start(flags: readonly string[] = []) {
  const server = new RedisServer();
  await server.start(false, flags);
  onTestFinished(() => server.stop());
  return (options = {}) => {
    const client = new Redis({ host: '127.0.0.1', port: server.port, enableReadyCheck: false, ...options });
    onTestFinished(() => client.disconnect());
    return client.on('error', () => {});
  };
}

it.each([
  ['optimistic-volatile', true],
  ['eviction', true],
  ['volatile-then-any', true],
  ['volatile-ttl', false],
  ['noeviction', false],
])(
  'S2: whether the policy %s may evict locks is %s, even if the server reports no limit',
  (policy, evictsAnyKey) => {
    for (const limit of ['maxmemory:1000\r\n', ''])
      expect(evictionOf(`# Memory\r\n${limit}maxmemory_policy:${policy}\r\n`)).toMatchObject({
        evictsAnyKey,
      });
  },
);

describe.skipIf(!haveRedis())('Redis', () => {
  it('S2: is rejected if it can evict locks, even if it hides CONFIG, unless the engine allows that', async () => {
    const open = await start([...limited('allkeys-lru'), '--rename-command', 'CONFIG', '']);
    const client = open();
    await client.ping();
    await expect(connect(client)).rejects.toMatchObject(EVICTS);
    await using lazy = createPawl(open({ lazyConnect: true }));
    await expect(lazy.acquire('a')).rejects.toMatchObject(EVICTS);
    await using cache = await connect(redisEngine({ client, allowEviction: true }));
    await cache.acquire('a');
  });

  it('S2: is only accepted with eviction if its connection string has allowEviction=true', async () => {
    const url = `redis://127.0.0.1:${(await start(limited('allkeys-lru')))().options.port}`;
    const acquire = async (query: string) => {
      await using pawl = await connect(url + query);
      await pawl.acquire('a');
    };
    for (const query of ['', '?allowEviction=false'])
      await expect(acquire(query)).rejects.toMatchObject(EVICTS);
    await expect(acquire('?allowEviction=maybe')).rejects.toThrow('true or false');
    await acquire('?family=4&allowEviction=true');
  });

  it('S2: is rejected by the next session after its policy has changed, until that is corrected', async () => {
    const open = await start(limited('noeviction'));
    let aheadMs = 0;
    const clock = new Proxy(systemClock, {
      get: (target, name) =>
        name === 'monotonicMs' ? () => target.monotonicMs() + aheadMs : target[name].bind(target),
    });
    await using pawl = await connect(redisEngine({ client: open(), clock }));
    // Each TTL has a session of its own.
    const lease = await pawl.acquire('a', { ttlMs: 20_000 });
    await open().config('SET', 'maxmemory-policy', 'allkeys-lru');
    aheadMs = 11_000;
    for (const ttlMs of [21_000, 22_000])
      await expect(pawl.acquire('b', { ttlMs })).rejects.toMatchObject(EVICTS);
    await lease.release();
    await open().config('SET', 'maxmemory-policy', 'noeviction');
    await pawl.acquire('b', { ttlMs: 23_000 });
  });

  it('S2: is checked as the locks see it, if it forbids INFO inside scripts', async () => {
    const open = await start(limited('allkeys-lru'));
    const client = withScriptsChanged(open(), (script) => script.replaceAll("'INFO'", "'FORBIDDEN'"));
    await expect(connect(client)).rejects.toMatchObject(EVICTS);
    const engine = redisEngine({ client });
    onTestFinished(() => engine.close());
    expect(await engine.check()).toContainEqual({
      setting: 'replication id unknown',
      warning: expect.stringContaining('inside scripts'),
    });
  });

  it('accepts the documented ACL for a new user (docs/databases/redis.md)', async () => {
    const open = await start();
    await open().call('ACL', 'SETUSER', 'app', 'on', '>dummy', ...DOCUMENTED_ACL);
    const engine = redisEngine({ client: open({ username: 'app', password: 'dummy' }) });
    await using pawl = await connect(engine);
    await pawl.withLock('a', () => {});
    expect(await engine.check()).toContainEqual({ setting: 'rights complete', warning: null });
  });

  it('logs no denied command for a user with the documented privileges', async () => {
    const open = await start(documentedUser(0));
    await using pawl = await connect(open({ username: 'app', password: 'dummy', disableClientInfo: true }));
    await pawl.withLock('a', () => {});
    expect(JSON.stringify(await open().acl('LOG'))).not.toMatch(/select/i);
  });

  it.each([
    ['only evicts keys that expire', limited('volatile-lru')],
    ['has no memory limit', ['--maxmemory-policy', 'allkeys-lru']],
    ['hides INFO', ['--rename-command', 'INFO', '']],
  ])('is accepted if it %s', async (_, flags) => {
    await using pawl = await connect((await start(flags))());
    await pawl.acquire('a');
  });

  it('S2: keeps the locks in the database of an ioredis client whose SELECT was rejected', async () => {
    const open = await start();
    const [admin, client] = [open(), open({ db: 3 })];
    await using holder = await connect(open({ db: 3 }));
    await using pawl = await connect(client);
    await holder.acquire('invoice', { ttlMs: 60_000 });
    const id = await client.client('ID');
    await admin.acl('SETUSER', 'default', '-select');
    await admin.client('KILL', 'ID', id);
    await expect.poll(() => client.client('ID')).not.toBe(id);
    await admin.acl('SETUSER', 'default', '+select');
    expect(await pawl.tryAcquire('invoice')).toBeNull();
  });
});
