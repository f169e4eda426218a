import { expect } from 'vitest';
import { open } from '../../src/client/open.ts';
import type { Engine } from '../../src/engines/engine.ts';

const NODES = 4;
const WAITERS = 1000;

/** Lets 1,000 clients on several nodes wait for one lock. Its release must send one message, and write only a few entries. */
export async function oneReleaseWakesOne(openEngine: () => Promise<Engine>): Promise<void> {
  let delivered = 0;
  let puts = 0;
  const engines: Engine[] = [];
  for (let i = 0; i < NODES; i += 1) {
    engines.push(
      counted(await openEngine(), {
        onWake: () => {
          delivered += 1;
        },
        onPuts: (count) => {
          puts += count;
        },
      }),
    );
  }
  const pawls = engines.map((engine) => open(engine));
  const [holder] = pawls;
  if (holder === undefined) throw new Error('There is no node.');
  const giveUp = new AbortController();
  const settings = { ttlMs: 30_000, signal: giveUp.signal };
  const held = await holder.acquire('x', settings);
  const acquires = Array.from({ length: WAITERS }, (_, i) => pawls[i % NODES]?.acquire('x', settings));
  const waiting = acquires.map((acquire) => acquire?.catch(() => undefined));
  const untilWaiting = (count: number) =>
    expect
      .poll(async () => (await holder.inspect('x')).waiting, { timeout: 60_000, interval: 100 })
      .toBe(count);
  await untilWaiting(WAITERS);
  // The store already has the last waiters, but their clients have no answers yet. Wait until these writes are over, because the
  // test counts only the writes after this line.
  await new Promise((resolve) => setTimeout(resolve, 500));
  [delivered, puts] = [0, 0];
  await held.release();
  const next = await Promise.race(waiting);
  expect(next?.token).toBeGreaterThan(held.token);
  // Wait, so that any wrong message has time to arrive.
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(delivered).toBe(1);
  // The release writes the lock and the request that gets it. It deletes the record of the old holder.
  expect(puts).toBeLessThanOrEqual(3);
  giveUp.abort();
  await Promise.all(waiting);
  // The cancels continue in the background. On a slow machine, a release behind all of them would time out.
  await untilWaiting(0);
  await next?.release();
  for (const each of [...pawls, ...engines]) await each.close();
}

function counted(
  engine: Engine,
  { onWake, onPuts }: { onWake: () => void; onPuts: (count: number) => void },
): Engine {
  return new Proxy(engine, {
    get(target, property) {
      if (property === 'subscribe') {
        const subscribe: Engine['subscribe'] = (inbox, listener) =>
          target.subscribe(inbox, (message, version) => {
            onWake();
            listener(message, version);
          });
        return subscribe;
      }
      if (property === 'commit') {
        const commit: Engine['commit'] = async (batch) => {
          const results = await target.commit(batch);
          for (const [i, { puts }] of batch.entries()) {
            if (results[i]?.kind === 'committed') onPuts(puts.length);
          }
          return results;
        };
        return commit;
      }
      const value = Reflect.get(target, property, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
