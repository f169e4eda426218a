import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { joinAndHangUp } from './hang-up.ts';
import { ask, running } from './setup.ts';

/** A held lock, with one HTTP caller that has joined its queue and then hung up. No simulated time has passed. */
async function afterHangUp(bodyFor) {
  const clock = new SimulatedClock();
  const engine = memoryEngine({ clock });
  onTestFinished(() => engine.close());
  const { url } = (await running({ engine, clock })).server;
  const waiting = async () => (await ask(url, 'GET', '/v1/locks/x')).body.waiting;
  await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 });
  const { session } = (await ask(url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
  await joinAndHangUp(url, clock, { waitMs: 30_000, ...bodyFor(session) });
  return { clock, waiting };
}

describe('an HTTP caller that hangs up while it waits', () => {
  it("S6: leaves the queue immediately if it can't repeat its acquire", async () => {
    const { clock, waiting } = await afterHangUp(() => ({ ttlMs: 60_000 }));
    await clock.advance(0);
    expect(await waiting()).toBe(0);
  });

  it.each([
    ['a session', (session) => ({ session, request: 'r' })],
    ['a request UUID', () => ({ ttlMs: 60_000, request: randomUUID() })],
  ])('keeps its place for reconnectMs if it sent %s', async (_, bodyFor) => {
    const { clock, waiting } = await afterHangUp(bodyFor);
    await clock.advance(999);
    expect(await waiting()).toBe(1);
    await clock.advance(1);
    expect(await waiting()).toBe(0);
  });
});
