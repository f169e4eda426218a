import { randomUUID } from 'node:crypto';
import { Redis } from 'ioredis';
import { connect, createPawl } from 'pawl';
import { redisEngine } from 'pawl/engines/redis';
import { describe, it, vi } from 'vitest';
import { documentedUser } from '../engines/redis/documented-acl.ts';
import { freezable } from '../engines/redis/freezable-clock.ts';
import { OpeningRelay } from '../support/opening-relay.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { HOST } from './databases/database.ts';
import { REDIS_CLIENTS, urlOf } from './openings/redis-clients.ts';

/* `openings/openings.long.test.ts` tries every client at every step. */

const QUIET = { log() {} };
const WITHIN = { timeout: 60_000 };
const rejected = (step: string, error?: string) => ({ step, fault: 'rejected', error }) as const;

/** A server with the manual's ACL, on which a rival holds a lock. */
async function start({ expect, onTestFinished }, database: number, flags = documentedUser(database)) {
  const cleanup = new AsyncDisposableStack();
  onTestFinished(() => cleanup.disposeAsync());
  const server = cleanup.adopt(new RedisServer(), (each) => each.stop());
  await server.start(false, flags);
  const newRedis = (options = {}, port = server.port) =>
    cleanup.adopt(
      new Redis(port, HOST, { db: database, ...options }).on('error', () => {}),
      (each) => each.disconnect(),
    );
  const [admin, name] = [newRedis(), randomUUID()];
  await cleanup.use(await connect(admin, QUIET)).acquire(name, { ttlMs: 600_000 });
  const relay = cleanup.use(new OpeningRelay('redis'));
  const address = { topology: 'single', port: await relay.portTo(server), database };
  const { clock, freeze } = freezable();

  const look = (pawl) =>
    pawl.inspect(name).then(
      ({ holders }) => (holders.length === 0 ? 'free' : 'held'),
      ({ code }) => code,
    );
  /** Skips the time after which Pawl tests its connection, and reads the rival's lock until `isDone`. */
  async function lookUntil(pawl, isDone = (seen) => seen === 'held') {
    const seen = [];
    await vi.waitUntil(async () => {
      freeze();
      seen.push(await look(pawl));
      return seen.includes('free') || isDone(seen.at(-1));
    }, WITHIN);
    expect(seen).not.toContain('free');
  }
  return {
    ...{ relay, address, newRedis, look, lookUntil },
    pawlOn: (where) => cleanup.use(createPawl(where, QUIET)),
    async pawlThrough(title: string) {
      const { db, close } = await REDIS_CLIENTS.find((each) => each.title === title).open(address);
      cleanup.defer(close);
      const engine = cleanup.adopt(redisEngine({ client: db, clock }), (each) => each.close());
      return cleanup.use(await connect(engine, QUIET));
    },
    async survive(pawl, failure, provoke = () => {}) {
      relay.failure = failure;
      await provoke();
      await lookUntil(pawl, () => relay.hits > 0);
      expect(await look(pawl)).not.toBe('free');
      relay.failure = undefined;
      await lookUntil(pawl);
    },
  };
}

// These tests run one at a time. On a busy machine, loading a driver blocks the process until other tests' calls time out.
describe.skipIf(!haveRedis())("Pawl's own connections to Redis", () => {
  it.for(['BUSY Redis is busy running a script.', 'NOPERM no permissions', 'ERR an error of a proxy'])(
    'S2: a connection string avoids database 0 and recovers if SELECT gets "%s" (docs/databases/redis.md)',
    async (error, context) => {
      const { address, pawlOn, survive, relay } = await start(context, 3);
      relay.failure = rejected('SELECT', error);
      await survive(pawlOn(urlOf(address)), relay.failure);
    },
  );

  it.for(['ioredis', 'ioredis-5', 'ioredis-oldest without a ready check', 'redis'])(
    'S2: the replacement for %s avoids database 0 when it opens, and when it reconnects',
    async (title, context) => {
      const { relay, pawlThrough, look, lookUntil, survive } = await start(context, 3);
      const pawl = await pawlThrough(title);
      await lookUntil(pawl);
      await survive(pawl, rejected('SELECT'), () => relay.silence());
      relay.failure = rejected('SELECT');
      await relay.cut();
      // The first call may still be sent to the old socket.
      context.expect([await look(pawl), await look(pawl)]).not.toContain('free');
    },
  );

  it('S2: a replacement whose SELECT is rejected neither writes to database 0 nor grants a lock from there (docs/reference/stores.md)', async (context) => {
    const { relay, newRedis, pawlThrough, lookUntil } = await start(context, 3);
    const [pawl, databaseZero] = [await pawlThrough('redis-4'), newRedis({ db: 0 })];
    await lookUntil(pawl);
    relay.silence();
    await lookUntil(pawl);
    relay.failure = rejected('SELECT');
    await relay.cut();
    const callback = vi.fn();
    const scriptsRun = async () =>
      /cmdstat_evalsha:calls=\d+/.exec(await databaseZero.info('commandstats'))[0];
    await vi.waitUntil(async () => {
      const before = await scriptsRun();
      await pawl.tryWithLock('invoice', callback).catch(() => {});
      return relay.hits > 0 && (await scriptsRun()) !== before;
    }, WITHIN);
    context.expect(await databaseZero.dbsize()).toBe(0);
    context.expect(callback).not.toHaveBeenCalled();
  });

  it.for(['redis', 'redis-4'])(
    "L5: %s is replaced in database 0 with only the manual's ACL (docs/databases/redis.md)",
    async (title, context) => {
      const { relay, pawlThrough, lookUntil } = await start(context, 0);
      const pawl = await pawlThrough(title);
      await lookUntil(pawl);
      relay.silence();
      await lookUntil(pawl);
    },
  );

  it.for(['ioredis that gives up', 'redis that gives up'])(
    'L5: a rejected replacement for %s is replaced again',
    async (title, context) => {
      const { relay, pawlThrough, lookUntil, survive } = await start(context, 3);
      const pawl = await pawlThrough(title);
      await lookUntil(pawl);
      await survive(pawl, rejected('HELLO'), () => relay.silence());
    },
  );

  it('L5: a silent connection is replaced although Redis was busy when Pawl first asked for its database', async (context) => {
    const { relay, pawlThrough, lookUntil } = await start(context, 3);
    relay.failure = rejected('CLIENT');
    const pawl = await pawlThrough('redis-4');
    await lookUntil(pawl);
    relay.failure = undefined;
    await lookUntil(pawl);
    relay.silence();
    await lookUntil(pawl);
  });

  it('L5: without CLIENT INFO, the connection that Pawl has opened after a failover is replaced too', async (context) => {
    const { relay, pawlThrough, lookUntil, survive } = await start(context, 3, [
      ...documentedUser(3),
      '-client|info',
    ]);
    relay.failure = rejected('EVALSHA', "READONLY You can't write against a read only replica.");
    const pawl = await pawlThrough('redis-4');
    await survive(pawl, relay.failure);
    relay.silence();
    await lookUntil(pawl);
  });

  it('U1: a connection string with a database keeps working on a server without SELECT', async (context) => {
    const { address, pawlOn, lookUntil } = await start(context, 3, [
      ...documentedUser(0),
      '--rename-command',
      'SELECT',
      '',
    ]);
    await lookUntil(pawlOn(urlOf(address)));
  });

  it("S2: a replacement doesn't follow the application's client into database 0 after a slow script", async (context) => {
    const { newRedis, relay, pawlThrough, look, lookUntil } = await start(context, 3);
    const [admin, other] = [newRedis(), newRedis()];
    await admin.config('SET', 'lua-time-limit', 10);
    const script = other.eval('while true do end', 0).catch(() => {});
    await context.expect.poll(() => admin.get('key').catch(String)).toContain('BUSY');
    const pawl = await pawlThrough('ioredis-5 without a ready check');
    await look(pawl);
    await Promise.all([admin.script('KILL'), script]);
    context.expect(await look(pawl)).toBe('held');
    relay.silence();
    await lookUntil(pawl);
  });
});
