import { randomInt } from 'node:crypto';
import { pause } from './cage.ts';
import { type Fleet, TTL_MS } from './fleet.ts';
import { anyOf, oneIn } from './locks.ts';

/** A random time in ms, which is too short to end a session. So the session goes on, but the client may have missed an answer. */
function shortFaultMs(): number {
  return randomInt(50, TTL_MS / 4);
}

/** A time in ms that is longer than a session lasts. */
function longFaultMs(): number {
  return randomInt(TTL_MS, 1.5 * TTL_MS);
}

/** Causes random faults of clients, connections, servers and the store. When it resolves, everything works again. */
export async function injectFaults(fleet: Fleet, forMs: number): Promise<void> {
  const endMs = performance.now() + forMs;
  const again = async (shortestMs: number, longestMs: number, injectFault: () => Promise<void>) => {
    for (;;) {
      await pause(randomInt(shortestMs, longestMs));
      if (performance.now() >= endMs) return;
      await injectFault();
    }
  };
  await Promise.all([
    again(500, 4000, () => hurtClient(fleet)),
    again(200, 2000, () => hurtWire(fleet)),
    again(200, 2000, () => hurtWire(fleet)),
    again(2000, 8000, () => hurtServer(fleet)),
    again(3000, 10_000, async () => {
      const [what, injury] = anyOf(Object.entries(fleet.store.injuries));
      const forMs = oneIn(20) ? longFaultMs() : shortFaultMs();
      fleet.note(`${what}: ${forMs} ms`);
      await injury(forMs);
      fleet.note(`${what}: over`);
    }),
  ]);
}

async function hurtClient(fleet: Fleet): Promise<void> {
  const place = anyOf(fleet.places.filter(({ mortal }) => mortal));
  if (oneIn(2)) {
    await fleet.kill(place);
    fleet.fill(place);
    place.client.tell({ do: 'work' });
    return;
  }
  const { client } = place;
  fleet.note(`${client.name} is stopped`);
  client.signal('SIGSTOP');
  await pause(longFaultMs());
  client.signal('SIGCONT');
  fleet.note(`${client.name} goes on`);
}

async function hurtWire(fleet: Fleet): Promise<void> {
  if (fleet.wires.length === 0) return;
  const wire = anyOf(fleet.wires);
  const what = anyOf(['cut', 'stall', 'slow'] as const);
  const forMs = wire.mortal && oneIn(4) ? longFaultMs() : shortFaultMs();
  fleet.note(`the wire of ${wire.of} is ${what} for ${forMs} ms`);
  if (what === 'slow') {
    // The network delivers data only now and then, so the data arrives late.
    for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
      wire.set('stall');
      await pause(randomInt(10, 300));
      wire.set('pass');
      await pause(randomInt(10, 50));
    }
    return;
  }
  wire.set(what);
  await pause(forMs);
  wire.set('pass');
}

async function hurtServer(fleet: Fleet): Promise<void> {
  const server = anyOf(fleet.servers);
  const what = anyOf(['killed', 'ended', 'restarted in a loop', 'stopped'] as const);
  fleet.note(`the server ${server.url} is ${what}`);
  fleet.lookForCrash(server);
  if (what === 'stopped') {
    server.signal('SIGSTOP');
    await pause(shortFaultMs());
    server.signal('SIGCONT');
    return;
  }
  const endMs = performance.now() + shortFaultMs();
  do {
    await server.kill(what === 'ended' ? 'SIGTERM' : 'SIGKILL');
    if (what !== 'restarted in a loop') await pause(Math.max(0, endMs - performance.now()));
    await fleet.serve(server);
  } while (performance.now() < endMs);
  fleet.note(`the server ${server.url} serves again`);
}
