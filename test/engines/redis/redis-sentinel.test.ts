import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createSentinel, RESP_TYPES } from 'redis';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeRedis } from '../../../src/adapters/node-redis.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { redisFence } from '../../../src/fences/redis/index.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { holdingProxy } from '../../support/holding-proxy.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { SentinelGroup } from '../../support/servers/sentinel-group.ts';
import { Gateway } from '../gateway.ts';
import { documentedUser } from './documented-acl.ts';
import { disconnectLater, LONG, PATIENT, startRedis, witnessOn } from './losing-redis.ts';

const host = '127.0.0.1';
const REPLACED = {
  code: 'PAWL_ENGINE_UNAVAILABLE',
  outcome: 'definite',
  retryable: true,
  message: expect.stringContaining('Sentinel is replacing this primary'),
};
/** After a pause of this many ms, a call waits for a new check. */
const IDLE_MS = 800;

async function startGroup() {
  const group = new SentinelGroup(1);
  onTestFinished(() => group.stop());
  await group.start(documentedUser(0));
  return group;
}

function clientOf(port: number, options = {}) {
  const client = createSentinel({ name: 'main', sentinelRootNodes: [{ host, port }], ...options });
  onTestFinished(() => client.destroy());
  return client.on('error', () => {}).connect();
}

/** Makes the primary lose a replica, as in a restart. */
async function dropReplica(group: SentinelGroup) {
  await group.replicas[0].client('KILL', 'TYPE', 'master');
  await sleep(IDLE_MS);
}

/** Records the commands that clients send to a server, without those of Sentinel, the replicas and scripts. */
async function commandsOfApp(server: Redis) {
  const monitor = disconnectLater(await server.monitor());
  const sent: { name: string; source: string }[] = [];
  monitor.on('monitor', (_time, [name], source) => sent.push({ name, source }));
  return async () => {
    await server.echo('end');
    await expect.poll(() => sent.some(({ name }) => name === 'echo'), PATIENT).toBe(true);
    const clients = String(await server.client('LIST'));
    const isApp = (source: string) => new RegExp(` addr=${source} .* user=app `).test(clients);
    return sent.splice(0).flatMap(({ name, source }) => (isApp(source) ? [name] : []));
  };
}

const LEAST_PRIVILEGES = { nodeClientOptions: { username: 'app', password: 'dummy' } };

describe.skipIf(!haveRedis())('a Sentinel client of node-redis', { timeout: 120_000 }, () => {
  it('S2: gets no lock, tick or fenced write on the old primary while its own Sentinel leads a failover', async () => {
    const group = await startGroup();
    const { port } = group.sentinels[0];
    const idle = await witnessOn(await clientOf(port, LEAST_PRIVILEGES));
    const client = await clientOf(port, { masterPoolSize: 2, replicaPoolSize: 1 });
    const busy = await witnessOn(client);
    const lock = () => busy.withLock('invoice', { ttlMs: 2000 }, () => 'granted').catch((error) => error);
    expect(await lock()).toBe('granted');
    const old = group.primary;
    const finishFailover = await group.beginFailover();

    await expect.poll(lock, PATIENT).toMatchObject(REPLACED);
    const tick = () =>
      idle.oncePer('mail', new Date(), expect.unreachable, { signal: AbortSignal.timeout(2000) });
    await expect
      .poll(
        () =>
          idle.acquire('report', { ttlMs: 2000 }).then(
            (lease) => lease.release(),
            (error) => error,
          ),
        PATIENT,
      )
      .toMatchObject(REPLACED);
    await expect(tick()).rejects.toThrow();
    await expect(redisFence(client).commands('account', 1n, [['SET', 'balance', 1]])).rejects.toThrow(
      /Sentinel is replacing/,
    );
    // The application's own commands are left alone, and show that the old primary would have accepted Pawl's.
    await client.set('visits', 1);
    expect(await old.mget('visits', 'balance')).toEqual(['1', null]);

    await finishFailover();
    await expect.poll(lock, PATIENT).toBe('granted');
    expect(client.getMasterNode().port).toBe(group.primary.options.port);
  });

  it('S2: notices the failover if one address stands for all Sentinels, and another one responds', async () => {
    const group = new SentinelGroup(2);
    onTestFinished(() => group.stop());
    await group.start();
    const [leader, other] = group.nodes;
    // Like a load balancer, this sends new connections to another Sentinel.
    let target = leader;
    const nodeAddressMap = (address: string) => (address.endsWith(`:${leader.port}`) ? target : undefined);
    const pawl = await witnessOn(await clientOf(leader.port, { nodeAddressMap }));
    await group.beginFailover();
    const control = disconnectLater(new Redis(other));
    await expect
      .poll(() => control.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'main'), PATIENT)
      .toEqual([host, `${group.primary.options.port}`]);
    target = other;
    await expect
      .poll(() => pawl.withLock('invoice', () => {}).catch((error) => error), PATIENT)
      .toMatchObject(REPLACED);
  });

  it.each(['responds', 'is silent'])(
    'L1: keeps its leases and gets locks if a replica only reconnects, and Sentinel %s',
    async (state) => {
      const group = await startGroup();
      const pawl = await witnessOn(await clientOf(group.sentinels[0].port, LEAST_PRIVILEGES));
      const lease = await pawl.acquire('held', LONG);
      if (state === 'is silent') group.sentinels[0].signal('SIGSTOP');
      onTestFinished(() => group.sentinels[0].signal('SIGCONT'));
      await dropReplica(group);
      for (let i = 0; i < 3; i += 1) await pawl.withLock('invoice', LONG, () => {});
      lease.assertHeld();
    },
  );

  it('asks Sentinel once for the locks and all fences when a replica has left', async () => {
    const group = await startGroup();
    let logins = 0;
    const toSentinel = await holdingProxy(group.sentinels[0].port, () => void logins++);
    const client = await clientOf(toSentinel.port);
    const view = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
    const engine = redisEngine({ client });
    onTestFinished(() => engine.close());
    await engine.list('', 1);
    await dropReplica(group);
    const before = logins;
    await engine.list('', 1);
    await expect.poll(() => logins, PATIENT).toBeGreaterThan(before);
    await sleep(IDLE_MS);
    const afterLocks = logins;
    for (const each of [client, view])
      await redisFence(each).commands('account', 1n, [['SET', 'balance', 1]]);
    await engine.list('', 1);
    expect(logins).toBe(afterLocks);
  });

  it("doesn't make a busy client wait for its check", async () => {
    const group = await startGroup();
    const { port } = group.primary.options;
    const gateway = await new Gateway(port).start();
    onTestFinished(() => gateway.stop());
    const nodeAddressMap = { [`${host}:${port}`]: { host, port: gateway.port } };
    const redis = nodeRedis.open(await clientOf(group.sentinels[0].port, { nodeAddressMap }));
    const now = vi.spyOn(systemClock, 'monotonicMs').mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    await redis.send(['EVAL', 'return 1', 0]);
    now.mockReturnValue(600);
    let sent = '';
    gateway.onMessage = (data) => (sent += data);
    // From here on, no response arrives.
    gateway.dropInSilence();
    redis.send(['EVAL', 'return 2', 0]).catch(() => {});
    await expect.poll(() => sent, PATIENT).toMatch(/INFO.*return 2|return 2.*INFO/s);
  });

  it('sends nothing while it is idle, and at most two checks a second while it is busy', async () => {
    const group = await startGroup();
    const engine = redisEngine({ client: await clientOf(group.sentinels[0].port, LEAST_PRIVILEGES) });
    onTestFinished(() => engine.close());
    await engine.list('', 1);
    const sent = await commandsOfApp(group.primary);
    const startMs = performance.now();
    while (performance.now() < startMs + 1200) await engine.list('', 1);
    const allowed = 1 + (performance.now() - startMs) / 500;
    const checks = (await sent()).filter((name) => name === 'INFO');
    expect(checks.length).toSatisfy((count: number) => count >= 1 && count <= allowed);
    await sleep(1200);
    expect(await sent()).toEqual([]);
  });
});

describe.skipIf(!haveRedis())(
  "when the engine can't open a connection of its own",
  { timeout: 120_000 },
  () => {
    /** Makes the engine leave its client, whose connection responds late. */
    async function leaveClient(client, stall: () => Promise<unknown>) {
      const clock = new SimulatedClock();
      const engine = redisEngine({ client, clock });
      onTestFinished(() => engine.close());
      await engine.list('', 1);
      /** Makes one call, and lets the engine's time pass until it has ended. */
      async function call(stepMs: number) {
        let outcome: string;
        engine.list('', 1).then(
          () => (outcome = 'works'),
          () => (outcome = 'fails'),
        );
        await expect.poll(() => clock.advance(stepMs).then(() => outcome), PATIENT).toBeDefined();
        return outcome;
      }
      await stall();
      await clock.advance(5000);
      expect(await call(500)).toBe('fails');
      return () => call(25);
    }

    it("L1: the first call works once the application's client does, although all Sentinels are still down", async () => {
      const group = await startGroup();
      // The driver holds back all commands while it looks for a Sentinel, which takes a second for each attempt.
      const client = await clientOf(group.sentinels[0].port, { maxCommandRediscovers: 3 });
      const call = await leaveClient(client, async () => {
        const noticed = new Promise((resolve) => client.once('client-error', resolve));
        await group.sentinels[0].kill();
        await noticed;
      });
      await expect.poll(() => client.ping().catch(() => {}), PATIENT).toBe('PONG');
      expect(await call()).toBe('works');
    });

    it("C10: the first call works once the application's client does, although new connections still hang", async () => {
      const redis = await startRedis();
      let hold: Promise<unknown> | undefined;
      const proxy = await holdingProxy(redis.port, () => hold);
      const client = disconnectLater(new Redis(proxy.port, host));
      let blocked: Promise<unknown>;
      const call = await leaveClient(client, async () => {
        hold = new Promise(() => {});
        blocked = client.blpop('jobs', 0);
      });
      await redis.admin.rpush('jobs', 'first');
      await blocked;
      expect(await call()).toBe('works');
    });
  },
);
