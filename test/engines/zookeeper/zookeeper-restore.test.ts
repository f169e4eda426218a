import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { TcpProxy } from '../../../packages/lab/src/torture/tcp-proxy.ts';
import { open } from '../../../src/client/open.ts';
import type { Pawl } from '../../../src/index.ts';
import { freePort } from '../../support/servers/server-tools.ts';
import { haveZooKeeper, ZooKeeperStores } from '../../support/servers/zookeeper-server.ts';

/** Acquires and releases a lock, retrying through an outage. @returns the first token that it gets. */
async function nextToken(pawl: Pawl): Promise<bigint> {
  let token: bigint | undefined;
  const take = async () => {
    const lease = await pawl.acquire('x', { ttlMs: 3000, waitMs: 5000 });
    token ??= lease.token;
    await lease.release();
  };
  await vi.waitFor(take, { timeout: 30_000 });
  return token;
}

describe.skipIf(!haveZooKeeper()).each(['backup', 'nothing'])(
  'after ZooKeeper is restored from %s',
  (data) => {
    const stores = new ZooKeeperStores();
    /** Keeps a client away until other writes have taken ZooKeeper's transaction ids past those that it has seen. */
    let proxy: TcpProxy;
    let rejected: { pawl: Pawl; token: bigint };
    let accepted: { pawl: Pawl; token: bigint };

    beforeAll(async () => {
      await stores.server.start();
      proxy = new TcpProxy(stores.server.port);
      // The first client's list also has two retired servers, which a standalone server has no need of.
      const addresses = [
        `127.0.0.1:${await freePort()},127.0.0.1:${await freePort()},${stores.newStore()}`,
        stores.newStore(await proxy.listen()),
      ];
      const engines = addresses.map((address) => stores.openEngine(address));
      for (const engine of engines) await engine.list('', 1);
      await stores.server.backUp();
      [rejected, accepted] = await Promise.all(
        engines.map(async (engine) => {
          const pawl = open(engine);
          await engine.raiseVersion((await nextToken(pawl)) + 10n ** 12n);
          for (let i = 0; i < 10; i += 1) await nextToken(pawl);
          return { pawl, token: await nextToken(pawl) };
        }),
      );
      proxy.set('cut');
      await stores.server.killAndRestore(data);
      await stores.server.start();
    }, 120_000);

    afterAll(async () => {
      for (const { pawl } of [rejected, accepted]) await pawl.close();
      await stores.stop();
      proxy.close();
    });

    it('S1: a running client that has seen newer transactions reconnects, and its tokens keep rising', async () => {
      expect(await nextToken(rejected.pawl)).toBeGreaterThan(rejected.token);
    });

    it('S1: a running client can release its locks if later transactions hide the restore, and its tokens keep rising', async () => {
      await using other = open(stores.openEngine(stores.newStore()));
      for (let i = 0; i < 100; i += 1) await nextToken(other);
      proxy.set('pass');
      expect(await nextToken(accepted.pawl)).toBeGreaterThan(accepted.token);
      expect((await accepted.pawl.inspect('x')).holders).toEqual([]);
    });
  },
);
