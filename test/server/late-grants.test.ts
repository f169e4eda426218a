import { createServer, connect as dial } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { serve } from '../../src/server/index.ts';
import { MemoryStore, memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { outcomeOf, times } from '../leases/distant-store.ts';
import { release } from '../releases/release.ts';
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
    cut() {
      for (const socket of sockets) socket.destroy();
    },
  };
  onTestFinished(() => {
    relay.cut();
    listener.close();
  });
  return relay;
}

/**
 * A client whose call has joined a long queue through the first of these servers, and is now next, with a rival behind it. Time
 * only passes when the test advances the clock.
 */
async function nextInLine(...serves) {
  const [store, clock, relays] = [new MemoryStore(), new SimulatedClock(), []];
  for (const start of serves) {
    const server = await start({
      engine: memoryEngine({ store, clock }),
      clock,
      port: 0,
      graceMs: 0,
      log: () => {},
    });
    onTestFinished(() => Promise.all([server.close(), clock.advance(0)]));
    relays.push(Object.assign(await relayTo(server.port), { server }));
  }
  const other = open(memoryEngine({ store, clock }), { clock });
  onTestFinished(() => other.close());
  const [holder, leave] = [await other.acquire('x', { ttlMs }), new AbortController()];
  const ahead = times(16, () =>
    outcomeOf(other.acquire('x', { ttlMs, signal: AbortSignal.any([leave.signal]) })),
  );
  const pawl = await client(
    relays.map(({ url }) => url),
    { clock },
  );
  const acquiring = pawl.acquire('x', { ttlMs, waitMs });
  const outcome = outcomeOf(acquiring);
  await new Promise((resolve) => pawl.on('queued', resolve));
  const rival = outcomeOf(other.acquire('x', { ttlMs }));
  leave.abort();
  await Promise.all(ahead);
  return { clock, relays, other, holder, acquiring, outcome, rival };
}

const previousServe = async (options) => (await release('0.7.0').load('pawl/server')).serve(options);

describe('a grant whose message is still on its way when waitMs runs out', () => {
  async function withLateMessage(start) {
    const call = await nextInLine(start);
    const [relay] = call.relays;
    relay.holdsReplies = true;
    await call.holder.release();
    await until(() => relay.held.length === 1);
    await call.clock.advance(waitMs);
    await until(() => relay.held.length === 2);
    relay.deliver();
    return call;
  }

  it('is used through a server that announces keepGrant, and counts as no cancel there', async () => {
    const { other, acquiring, relays } = await withLateMessage(serve);
    const { token } = await acquiring;
    expect(await other.inspect('x')).toMatchObject({ holders: [{ token }], waiting: 1 });
    expect((await ask(relays[0].server.url, 'GET', '/metrics')).body.text).not.toMatch(/"cancelled"} [1-9]/);
  });

  it('S2: is given back through a server of 0.7.0, which would ignore keepGrant', async () => {
    const { outcome, rival } = await withLateMessage(previousServe);
    expect([await outcome, await rival]).toEqual(['PAWL_ACQUIRE_TIMEOUT', 'ran']);
  });

  it('S2: is given back if the cancel has to wait for a failover to a server of 0.7.0', async () => {
    const { clock, relays, holder, outcome, rival } = await nextInLine(serve, previousServe);
    relays[1].holdsReplies = true;
    relays[0].cut();
    await until(() => relays[1].held.length > 0);
    await holder.release();
    await clock.advance(waitMs);
    relays[1].deliver();
    expect([await outcome, await rival]).toEqual(['PAWL_ACQUIRE_TIMEOUT', 'ran']);
  });
});
