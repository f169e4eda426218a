import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { TcpProxy } from '../../packages/lab/src/torture/tcp-proxy.ts';
import { openStore } from '../../src/engines/store-address.ts';
import { write } from '../../src/testing/conformance/subject.ts';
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

/** Opens an engine behind a proxy, with one idle connection. */
async function openBehindProxy(store) {
  const [, port] = /127\.0\.0\.1:(\d+)/.exec(store.address);
  const proxy = new TcpProxy(Number(port));
  onTestFinished(() => proxy.close());
  const opened = await openStore(urlOf(store).replace(`:${port}`, `:${await proxy.listen()}`));
  await opened.engine.list('', 1);
  return { ...opened, proxy };
}

const TIMED_OUT = /timeout|deadline|within/i;
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error) => error.message,
  );

for (const kind of ['postgres', 'etcd'] as const) {
  it.skipIf(!haveStore(kind)).for(['responds', 'is silent'])(
    `C8: calls in flight at close() don't wait for their timeout if ${kind} %s`,
    { timeout: 120_000 },
    async (how) => {
      await using store = await startStore(kind);
      const { engine, close, proxy } = await openBehindProxy(store);
      const put = (i: number) => engine.commit([write({ puts: [{ key: `${i}`, value: '' }] })]);
      await put(0);
      proxy.set('stall');
      // More calls than connections: one is sent, some wait for a login, and some for a place in the pool.
      const outcomes = Promise.all(Array.from({ length: 8 }, (_, i) => outcomeOf(put(i))));
      await sleep(50);
      if (how === 'responds') proxy.set('pass');
      await close();
      expect((await outcomes).filter((outcome) => TIMED_OUT.test(outcome))).toEqual([]);
    },
  );
}
