import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { openStore } from '../../src/engines/store-address.ts';
import { haveStore, startStore } from '../releases/test-stores.ts';
import { steppingProxy } from './stepping-proxy.ts';
import { urlOf } from './store-url.ts';

/** Enough requests to get through the login of each connection that the calls below open. */
const STEPS = 8;

for (const kind of ['postgres', 'mariadb', 'mongodb', 'redis', 'etcd', 'zookeeper'] as const) {
  it.skipIf(!haveStore(kind))(
    `close() leaves no connection to ${kind}, at whichever step of opening one it arrives`,
    async () => {
      await using store = await startStore(kind);
      const [, port] = /127\.0\.0\.1:(\d+)/.exec(store.address);
      const proxy = await steppingProxy(Number(port));
      onTestFinished(() => proxy.close());
      for (let step = 1; step <= STEPS; step += 1) {
        const { engine, close } = await openStore(urlOf(store).replace(`:${port}`, `:${proxy.port}`));
        await engine.list('', 1);
        const { held, result } = await proxy.stopAt(step, () => {
          engine.subscribe('inbox', () => {});
          return Promise.allSettled(['a', 'b'].map((id) => engine.openSession(`${id}${step}`, 30_000)));
        });
        const closing = close();
        // Some engines wait for the held request before they finish closing.
        await Promise.race([closing, sleep(50)]);
        held?.deliver();
        await Promise.all([closing, result]);
        await expect.poll(() => proxy.isIdle, { message: `step ${step}`, timeout: 15_000 }).toBe(true);
      }
    },
    120_000,
  );
}
