import { randomUUID } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { openStore } from '../../src/engines/store-address.ts';
import { SystemClock } from '../../src/runtime/clock.ts';
import { hashToken } from '../../src/server/index.ts';
import { EtcdServer, haveEtcd } from '../support/servers/etcd-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { ask, client, running, until } from './setup.ts';

const STORES = [
  ['Postgres', havePostgres, PostgresServer, ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`],
  ['Redis', haveRedis, RedisServer, ({ port }) => `redis://127.0.0.1:${port}`],
  ['etcd', haveEtcd, EtcdServer, (server) => `etcd://127.0.0.1:${server.port(0)}`],
] as const;
const permissions = [{ prefix: '', rights: ['admin'] }];
const auth = ['a', 'b'].map((name) => ({ name, sha256: hashToken(name), permissions }));

/** Lets the servers sweep each second, and not each minute. */
class HastyClock extends SystemClock {
  override setTimer(delayMs, fire, options) {
    return super.setTimer(delayMs === 60_000 ? 1000 : delayMs, fire, options);
  }
}

for (const [name, have, Server, addressOf] of STORES)
  it.runIf(have())(
    `S5: two servers on ${name} deduplicate retried acquires, resume each other's exported leases, and clean up`,
    async () => {
      const server = new Server();
      onTestFinished(() => server.stop());
      await server.start();
      const start = async () => {
        const { engine, close } = await openStore(addressOf(server));
        onTestFinished(close);
        return { engine, url: (await running({ engine, auth, clock: new HastyClock() })).server.url };
      };
      const [one, two] = [await start(), await start()];
      const records = async () => (await one.engine.list('call/', 100)).length;

      const race = async (_, i) => {
        const body = { name: `x${i}`, ttlMs: 10_000, request: randomUUID() };
        const send = ({ url }) => ask(url, 'POST', '/v1/lock/acquire', body, { authorization: 'Bearer a' });
        const answers = await Promise.all([one, two, one, two].map(send));
        for (const answer of answers)
          expect(answer).toMatchObject({ status: 200, body: { token: answers[0].body.token } });
      };
      await Promise.all(Array.from({ length: 40 }, race));
      expect(await records()).toBeGreaterThan(0);

      const [a, b] = [await client(one.url, { token: 'a' }), await client(two.url, { token: 'b' })];
      await (await b.resume(await (await a.acquire('y')).export())).release();
      await until(async () => (await records()) === 0);
    },
    120_000,
  );

for (const [name, have, Server, addressOf] of STORES)
  it.runIf(have())(
    `S2: a list of servers is rejected if they use two ${name} servers`,
    async () => {
      const [one, other] = [new Server(), new Server()];
      for (const server of [one, other]) {
        onTestFinished(() => server.stop());
        await server.start();
      }
      const start = async (server) => {
        const { engine, close } = await openStore(addressOf(server));
        onTestFinished(close);
        return (await running({ engine })).server.url;
      };
      const [first, twin, stranger] = await Promise.all([one, one, other].map(start));
      await (await client([first, twin])).withLock('x', () => {});
      await expect(client([first, stranger])).rejects.toThrow('have different stores');
    },
    120_000,
  );
