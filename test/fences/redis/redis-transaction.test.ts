import { Redis } from 'ioredis';
import { createClient, defineScript } from 'redis';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { redisFence } from '../../../src/fences/redis/index.ts';
import { connect } from '../../../src/index.ts';
import { labelled, labelOf } from '../../support/labels.ts';
import { serverHas } from '../../support/servers/pinned-build.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { warningsOf } from '../../support/warnings.ts';
import { withRedis } from './with-redis.ts';

const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

describe.skipIf(!haveRedis())('the transaction of a lease in Redis', () => {
  let redis: Redis;
  let pawl;
  let lease;
  const server = withRedis((client) => {
    redis = client;
  });
  beforeEach(async () => {
    await redis.flushall();
    // All tests share the client's fence, which would warn that the database was emptied if this key were missing.
    await redis.set('pawl-fence:layout', '1.1');
    pawl = await connect(memoryEngine());
    lease = await pawl.acquire('total');
  });
  afterEach(() => pawl.close());
  const add = async (tx) => [['SET', 'total', Number(await tx.get('total')) + 1]];

  it('runs concurrent calls one at a time, even after one has failed', async () => {
    const fail = () => Promise.reject(new Error('of the work'));
    await Promise.allSettled([add, fail, add, add].map((work) => lease.transaction(redis, work)));
    expect(await redis.get('total')).toBe('3');
  });

  it("L1: the next holder doesn't wait for the previous holder's callback", async () => {
    const [inside, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
    const late = lease.transaction(redis, () => {
      inside.resolve();
      return goOn.promise;
    });
    await inside.promise;
    await lease.release();
    await pawl.transaction('total', redis, add);
    goOn.resolve([['SET', 'total', 0]]);
    await expect(late).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    expect(await redis.get('total')).toBe('1');
  });

  it('writes nothing if the callback exceeds maxHoldMs', async () => {
    const goOn = Promise.withResolvers();
    let late;
    const held = pawl.withLock('slow', { maxHoldMs: 50 }, (own) => {
      late = own.transaction(redis, () => goOn.promise);
      return late;
    });
    await expect(held).rejects.toThrow();
    goOn.resolve([['SET', 'total', 1]]);
    await expect(late).rejects.toThrow();
    expect(await redis.get('total')).toBeNull();
  });

  it('rejects a nested call, both through the client and through tx', async () => {
    await expect(lease.transaction(redis, () => lease.transaction(redis, add))).rejects.toThrow(usage);
    await expect(lease.transaction(redis, (tx) => lease.transaction(tx, add))).rejects.toThrow(usage);
    expect(await redis.get('total')).toBeNull();
  });

  const nodeRedis = async () => {
    const client = await createClient({ url: `redis://127.0.0.1:${server.port}` }).connect();
    onTestFinished(() => client.destroy());
    return client;
  };
  const ioredis = (options = {}) => {
    const client = new Redis(server.port, '127.0.0.1', options).on('error', () => {});
    onTestFinished(() => client.disconnect());
    return client;
  };

  const [READS, WRITES] = ["return redis.call('GET', KEYS[1])", "return redis.call('SET', KEYS[1], 1)"];
  const withScripts = {
    async ioredis() {
      const client = await ioredis();
      client.defineCommand('reads', { numberOfKeys: 1, lua: READS });
      client.defineCommand('writes', { numberOfKeys: 1, lua: WRITES });
      return client;
    },
    async nodeRedis() {
      const script = (SCRIPT) =>
        defineScript({ SCRIPT, NUMBER_OF_KEYS: 1, parseCommand: (parser, key) => parser.pushKey(key) });
      const scripts = { reads: script(READS), writes: script(WRITES) };
      const client = await createClient({
        socket: { host: '127.0.0.1', port: redis.options.port },
        scripts,
      }).connect();
      onTestFinished(() => client.destroy());
      return client;
    },
  };

  it.each(
    labelled(
      ([open, call]) => `${open.name}, ${labelOf(call)}`,
      [
        [ioredis, (tx) => tx.eval(READS, 1, 'total')],
        [ioredis, (tx) => tx.evalBuffer(READS, 1, 'total')],
        [ioredis, async (tx) => tx.evalsha(await redis.script('LOAD', READS), 1, 'total')],
        [ioredis, (tx) => tx.call('EVAL', READS, 1, 'total')],
        [ioredis, async (tx) => (await tx.pipeline([['eval', READS, 1, 'total']]).exec())[0][1]],
        [withScripts.ioredis, (tx) => tx.reads('total')],
        [withScripts.ioredis, async (tx) => (await tx.multi().readsBuffer('total').exec())[0][1]],
        [nodeRedis, (tx) => tx.eval(READS, { keys: ['total'] })],
        [nodeRedis, (tx) => tx.sendCommand(['EVAL', READS, '1', 'total'])],
        [
          nodeRedis,
          async (tx) =>
            (
              await tx
                .multi()
                .EVAL(READS, { keys: ['total'] })
                .exec()
            )[0],
        ],
        [withScripts.nodeRedis, (tx) => tx.reads('total')],
      ],
    ),
  )('U1: tx runs a script that only reads: %s', async (_, open, read) => {
    await redis.set('total', 5);
    await redis.script('FLUSH');
    const copied = lease.transaction(await open(), async (tx) => [['SET', 'copy', String(await read(tx))]]);
    if (serverHas('EVAL_RO')) {
      await copied;
      expect(await redis.get('copy')).toBe('5');
    } else {
      // Redis 6 can't keep a script from writing, so no script may run. In a `multi` of ioredis, the error is that of Redis.
      await expect(copied).rejects.toThrow(/Before Redis 7|EXECABORT/);
      expect(await redis.get('copy')).toBeNull();
    }
  });

  it.each(
    labelled(
      ([open, call]) => `${open.name}, ${labelOf(call)}`,
      [
        [ioredis, (tx) => tx.set('total', 1)],
        [ioredis, (tx) => tx.incr('total').catch(() => {})],
        [ioredis, (tx) => void tx.incr('total')],
        [ioredis, (tx) => tx.call('SET', 'total', 1)],
        [ioredis, (tx) => tx.eval("return redis.call('SET', 'total', 1)", 0)],
        [ioredis, (tx) => tx.call('EVAL', WRITES, 1, 'total').catch(() => {})],
        [ioredis, (tx) => tx.pipeline().eval(WRITES, 1, 'total').exec()],
        ...(serverHas('EVAL_RO')
          ? [[ioredis, (tx) => void tx.multi([['eval', WRITES, 1, 'total']]).exec()]]
          : []),
        [withScripts.ioredis, (tx) => tx.writes('total')],
        [withScripts.nodeRedis, (tx) => tx.writes('total')],
        [
          nodeRedis,
          (tx) =>
            tx
              .multi()
              .eval(WRITES, { keys: ['total'] })
              .exec(),
        ],
        [ioredis, (tx) => tx.multi().get('total').set('total', 1).exec()],
        [ioredis, (tx) => tx.pipeline([['set', 'total', 1]]).exec()],
        [ioredis, (tx) => tx.sort('list', 'STORE', 'total')],
        [ioredis, (tx) => tx.on('end', () => {}).getset('total', 1)],
        [nodeRedis, (tx) => tx.sendCommand(['SET', 'total', '1'])],
        [nodeRedis, (tx) => tx.zAddIncr('total', { score: 1, value: 'a' })],
        [nodeRedis, (tx) => tx.withTypeMapping({}).INCR('total')],
        [nodeRedis, (tx) => tx.multi().addCommand(['INCR', 'total']).execAsPipeline()],
        [nodeRedis, (tx) => tx.json.set('total', '$', 1)],
      ],
    ),
  )('S7: rejects a write through tx, and fails the transaction: %s', async (_, open, write) => {
    await redis.rpush('list', 1);
    const work = async (tx) => {
      await write(tx);
      return [['SET', 'other', 1]];
    };
    await expect(lease.transaction(await open(), work)).rejects.toThrow(/tx can only read/);
    expect(await redis.exists('total', 'other')).toBe(0);
  });

  // Redis 6 discards the whole `multi`. Pawl doesn't recognize that error, so the transaction only fails if the callback awaits it.
  it("S7: a script in a multi that isn't awaited can't write", async () => {
    const client = ioredis();
    const work = (tx) => {
      void tx.multi([['eval', WRITES, 1, 'total']]).exec();
      return [];
    };
    await lease.transaction(client, work).catch((error) => expect(error).toEqual(usage));
    expect(await client.exists('total')).toBe(0);
  });

  it('tx allows every form of read, including commands that only the server knows to be read-only', async () => {
    await redis.set('total', 5);
    await redis.zadd('scores', 1, 'a');
    await lease.transaction(redis, async (tx) => {
      expect(await tx.multi().get('total').zcard('scores').exec()).toEqual([
        [null, '5'],
        [null, 1],
      ]);
      expect(await tx.getBuffer('total')).toEqual(Buffer.from('5'));
      expect(await tx.call('touch', 'total')).toBe(1);
      expect((await tx.scanStream({ match: 'sco*' }).toArray()).flat()).toEqual(['scores']);
      return [];
    });
    await lease.transaction(await nodeRedis(), async (tx) => {
      expect(await tx.zRangeWithScores('scores', 0, -1)).toEqual([{ score: 1, value: 'a' }]);
      expect(await tx.multi().get('total').exec()).toEqual(['5']);
      expect(await tx.sendCommand(['GET', 'total'])).toBe('5');
      return [];
    });
  });

  it('the transaction of another lock can take tx as its client', async () => {
    await lease.transaction(redis, async (tx) => {
      await pawl.transaction('other', tx, add);
      return [];
    });
    expect(await redis.get('total')).toBe('1');
  });

  it('S8: writes nothing if Redis loses the token while the callback is running', async () => {
    const work = async (tx) => {
      const commands = await add(tx);
      await redis.del(redisFence(redis).keyOf('total'));
      return commands;
    };
    await expect(lease.transaction(redis, work)).rejects.toMatchObject({ code: 'PAWL_TRANSACTION_ENDED' });
    expect(await redis.get('total')).toBeNull();
  });

  it("C5: doesn't run the commands twice if the client reconnects before the response", async () => {
    const client = ioredis({ retryStrategy: () => 10 });
    await lease.transaction(client, () => []);
    const written = lease.transaction(client, () => {
      client.stream.pause();
      return [['INCR', 'total']];
    });
    await expect.poll(() => redis.get('total')).toBe('1');
    client.stream.destroy();
    await expect(written).rejects.toMatchObject({ code: 'PAWL_WRITE_UNKNOWN' });
    expect(await client.get('total')).toBe('1');
  });

  it.each([[undefined], [null], ['QUEUED'], [[]], [1.5]])(
    'S7: throws instead of assuming success on the unexpected response %j',
    async (answer) => {
      let isBroken = false;
      const fence = redisFence(
        Object.assign(Object.create(redis), {
          sendCommand: (command) => (isBroken ? Promise.resolve(answer) : redis.sendCommand(command)),
        }),
      );
      await fence.raise('total', 1n);
      isBroken = true;
      await expect(fence.raise('total', 1n)).rejects.toThrow(usage);
      await expect(fence.highest('total')).rejects.toThrow(usage);
      await expect(fence.forget(1n)).rejects.toThrow(usage);
      await expect(fence.commands('total', 1n, [['INCR', 'total']])).rejects.toMatchObject({
        outcome: 'indefinite',
      });
    },
  );

  it('keeps working after FLUSHALL, and warns that its tokens are gone', async () => {
    const [fence, warnings] = [
      redisFence(redis, { prefix: 'flushed' }),
      warningsOf('PAWL_FENCE_TOKENS_GONE'),
    ];
    await fence.raise('total', 9n);
    expect(warnings).toEqual([]);
    await redis.flushall();
    for (const token of [2n, 3n]) await fence.raise('total', token);
    expect(warnings).toEqual([expect.stringContaining('flushed')]);
    expect(await redis.get('flushed:layout')).toBe('1.1');
  });

  it('S7: tx rejects commands after the callback has returned', async () => {
    let kept;
    await lease.transaction(redis, (tx) => {
      kept = tx;
      return [];
    });
    await expect(kept.set('total', 1)).rejects.toThrow(usage);
    expect(await redis.get('total')).toBeNull();
  });
});
