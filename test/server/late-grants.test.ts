import { createServer, connect as dial } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { serve } from '../../src/server/index.ts';
import { MemoryStore, memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { outcomeOf, times } from '../leases/distant-store.ts';
import { ask, client, until } from './setup.ts';

const [ttlMs, waitMs] = [600_000, 1000];

/** Passes connections on to a server, and can hold back what the server sends. */
async function relayTo(port: number) {
  const [sockets, held] = [new Set(), []];
  const listener = createServer((near) => {
    const far = dial(port, '127.0.0.1');
    for (const socket of [near, far]) sockets.add(socket.on('error', () => {}));
    near.pipe(far);
    far.on('data', (data) => (relay.holdsReplies ? held.push(() => near.write(data)) : near.write(data)));
    far.on('end', () => near.end());
  });
  await new Promise((resolve) => listener.listen(0, '127.0.0.1', resolve));
  const relay = {
    url: `http://127.0.0.1:${listener.address().port}`,
    holdsReplies: false,
    held,
    deliver() {
      relay.holdsReplies = false;
      for (const send of held.splice(0)) send();
    },
  };
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    listener.close();
  });
  return relay;
}

/**
 * A client whose call has joined a long queue through a server, and is now next, with a rival behind it. Time
 * only passes when the test advances the clock.
 */
async function nextInLine() {
  const [store, clock] = [new MemoryStore(), new SimulatedClock()];
  const server = await serve({
    engine: memoryEngine({ store, clock }),
    clock,
    port: 0,
    graceMs: 0,
    log: () => {},
  });
  onTestFinished(() => Promise.all([server.close(), clock.advance(0)]));
  const relay = await relayTo(server.port);
  const other = open(memoryEngine({ store, clock }), { clock });
  onTestFinished(() => other.close());
  const [holder, leave] = [await other.acquire('x', { ttlMs }), new AbortController()];
  const ahead = times(16, () =>
    outcomeOf(other.acquire('x', { ttlMs, signal: AbortSignal.any([leave.signal]) })),
  );
  const pawl = await client(relay.url, { clock });
  const acquiring = pawl.acquire('x', { ttlMs, waitMs });
  await new Promise((resolve) => pawl.on('queued', resolve));
  outcomeOf(other.acquire('x', { ttlMs }));
  leave.abort();
  await Promise.all(ahead);
  return { clock, server, relay, other, holder, acquiring };
}

it('a grant whose message is still on its way when waitMs runs out is used, and counts as no cancel', async () => {
  const { clock, server, relay, other, holder, acquiring } = await nextInLine();
  relay.holdsReplies = true;
  await holder.release();
  await until(() => relay.held.length === 1);
  await clock.advance(waitMs);
  await until(() => relay.held.length === 2);
  relay.deliver();
  const { token } = await acquiring;
  expect(await other.inspect('x')).toMatchObject({ holders: [{ token }], waiting: 1 });
  expect((await ask(server.url, 'GET', '/metrics')).body.text).not.toMatch(/"cancelled"} [1-9]/);
});
