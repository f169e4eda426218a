import { execFile } from 'node:child_process';
import { networkInterfaces } from 'node:os';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { withRedis } from '../fences/redis/with-redis.ts';
import { haveRedis } from '../support/servers/redis-server.ts';

const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
  all.some(({ address }) => address === '::1'),
);
const server = withRedis(() => {});

/** Connects with the oldest ioredis to a host name whose only address is the IPv6 form of the loopback address. */
const PROGRAM = `
  import dns from 'node:dns';
  import { registerHooks } from 'node:module';
  import { connect } from 'pawl';

  const parentURL = ${JSON.stringify(import.meta.url)};
  registerHooks({
    resolve: (name, context, next) =>
      name === 'ioredis' ? next('ioredis-oldest', { ...context, parentURL }) : next(name, context),
  });
  const address = '::ffff:127.0.0.1';
  dns.lookup = (_, { family, all }, done) =>
    family === 4 ? done(new Error('no IPv4 address')) : done(null, ...(all ? [[{ address, family: 6 }]] : [address, 6]));
  await using pawl = await connect(process.argv[1]);
  console.log(await pawl.withLock('x', () => 'locked'));`;

const lockAt = (parameters: string) =>
  promisify(execFile)(process.execPath, [
    '--conditions=pawl-source',
    '--input-type=module',
    '-e',
    PROGRAM,
    `redis://localhost:${server.port}${parameters}`,
  ]);

it.skipIf(!haveRedis() || !hasIpv6)(
  'a connection string reaches a host that only has IPv6, even with an old ioredis, unless it says family=4',
  async () => {
    for (const parameters of ['', '?db=0']) expect((await lockAt(parameters)).stdout).toBe('locked\n');
    await expect(lockAt('?family=4')).rejects.toThrow('no IPv4 address');
  },
);
