import { expect, it } from 'vitest';
import { SimulatedClock } from '../../src/testing/index.ts';
import { holdingProxy } from '../support/holding-proxy.ts';
import { client, running } from './setup.ts';

/** A way to a lock server that accepts connections, but is silent until `wake` is called. */
async function silentUntilWoken(port: number) {
  const { promise, resolve: wake } = Promise.withResolvers<void>();
  const proxy = await holdingProxy(port, () => promise);
  return { url: `http://127.0.0.1:${proxy.port}`, clients: proxy.clients, wake };
}

it('L5: a new client gets past two silent servers, and can later fail over to one of them', async () => {
  const { server, engine } = await running();
  const { server: other } = await running({ engine });
  const silent = [await silentUntilWoken(other.port), await silentUntilWoken(other.port)];
  const pawl = await client([...silent.map(({ url }) => url), server.url]);

  silent[0].wake();
  await server.close();
  await expect.poll(() => pawl.withLock('x', () => 'ran')).toBe('ran');
});

it("L5: a new client doesn't cut off its first attempt at the last server", async () => {
  const { server } = await running();
  const [first, last] = [await silentUntilWoken(server.port), await silentUntilWoken(server.port)];
  const clock = new SimulatedClock();
  const connecting = client([first.url, last.url], { clock });
  await expect.poll(() => first.clients.size).toBe(1);
  await clock.advance(3000);
  for (const socket of first.clients) socket.destroy();
  await expect.poll(() => clock.advance(10).then(() => last.clients.size), { interval: 10 }).toBe(1);

  await clock.advance(2300);
  last.wake();
  await expect(connecting).resolves.toBeDefined();
});

it("L5: a new client that reaches a slow third server in time isn't cut off while it asks the silent ones for their store", async () => {
  const { server } = await running();
  const servers = await Promise.all([1, 2, 3].map(() => silentUntilWoken(server.port)));
  const [first, second, slow] = servers;
  const clock = new SimulatedClock();
  const connecting = client(
    servers.map(({ url }) => url),
    { clock },
  );
  await expect.poll(() => first.clients.size).toBe(1);
  await clock.advance(5000);
  await expect.poll(() => slow.clients.size).toBeGreaterThan(0);

  await clock.advance(2500);
  const asked = () => first.clients.size + second.clients.size;
  const before = asked();
  slow.wake();
  await expect.poll(asked).toBeGreaterThan(before);
  const connected = expect(connecting).resolves.toBeDefined();
  await clock.advance(1000);
  await connected;
});
