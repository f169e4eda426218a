import { describe, expect, it } from 'vitest';
import type { Command } from '../../src/core/commands.ts';
import type { Engine } from '../../src/engines/engine.ts';
import { CommandQueue } from '../../src/node/command-queue.ts';
import { keySetOf, type Pending } from '../../src/node/submission.ts';
import { Chance } from '../simulation/chance.ts';
import { SEED } from '../support/seed.ts';
import { granted, NodeSetup, newRequest } from './setup.ts';

function promote(name: string, ...furtherNames: string[]): Pending {
  const command: Command = { kind: 'promote', name };
  return { command, keySet: keySetOf(command, furtherNames) };
}

describe('the queue of commands', () => {
  it('returns commands in order when none is in flight', () => {
    const queue = new CommandQueue<Pending>();
    const items = ['a', 'b', 'a', 'c'].map((name) => promote(name));
    for (const item of items) queue.add(item);
    expect(queue.take(3)).toEqual(items.slice(0, 3));
    expect(queue.length).toBe(1);
  });

  it('holds back commands that share a key with one in flight, or with an earlier held-back one', () => {
    const queue = new CommandQueue<Pending>();
    const [a, b, a2, both, b2, c] = [
      promote('a'),
      promote('b'),
      promote('a'),
      promote('a', 'b'),
      promote('b'),
      promote('c'),
    ];
    queue.add(a);
    const first = queue.take(10);
    for (const item of [a2, b, both, b2, c]) queue.add(item);
    // `both` needs a and b, and must wait until the command for a is done. b2 comes later, so it must wait too.
    const second = queue.take(10);
    expect(second).toEqual([b, c]);
    expect(queue.take(10)).toEqual([]);
    queue.done(first);
    expect(queue.take(10)).toEqual([a2]);
    queue.done(second);
    expect(queue.length).toBe(2);
    queue.putBack([c]);
    expect(queue.take(1)).toEqual([c]);
  });

  it('returns the same batches as a scan of all commands, for any sequence of calls', () => {
    const [chance, queue, running] = [new Chance(SEED), new CommandQueue<Pending>(), []];
    const anyName = () => String(chance.from(0, 8));
    const held = new Set<string>();
    let waiting: Pending[] = [];
    const add = () => {
      const item = chance.happens(0.25) ? promote(anyName(), anyName()) : promote(anyName());
      queue.add(item);
      waiting.push(item);
    };
    const take = () => {
      const limit = chance.from(1, 9);
      const blocked = new Set([...held, ...running.flat().flatMap(({ keySet }) => keySet.names)]);
      const free = waiting.filter(({ keySet: { names } }) => {
        const isBlocked = names.some((name) => blocked.has(name));
        if (isBlocked) for (const name of names) blocked.add(name);
        return !isBlocked;
      });
      const [expected, batch] = [free.slice(0, limit), queue.take(limit)];
      const placesOf = (items) => items.map((item) => waiting.indexOf(item));
      expect(placesOf(batch)).toEqual(placesOf(expected));
      waiting = waiting.filter((item) => !batch.includes(item));
      if (batch.length > 0) running.push(batch);
    };
    const finish = () => {
      const [batch] = running.splice(chance.from(0, running.length), 1);
      if (batch === undefined) return;
      if (chance.happens(0.25)) {
        const [name] = batch[0].keySet.names;
        if (chance.happens(0.5)) queue.putBack(batch);
        else {
          queue.hold(name, batch);
          held.add(name);
        }
        waiting.unshift(...batch);
      }
      queue.done(batch);
    };
    const resume = () => {
      const name = anyName();
      if (held.delete(name)) queue.resume(name);
    };
    for (let step = 0; step < 10_000; step += 1) chance.pick([add, take, finish, resume])();
  });

  it("doesn't look at the blocked commands again for each new one, even while other locks are used", () => {
    const queue = new CommandQueue<Pending>();
    const { command, keySet } = promote('busy');
    queue.add(promote('busy'));
    queue.take(10);
    let looks = 0;
    for (let i = 0; i < 1000; i += 1) {
      queue.add({
        command,
        get keySet() {
          looks += 1;
          return keySet;
        },
      });
      queue.add(promote(`free:${i}`));
      queue.done(queue.take(10));
    }
    expect(looks).toBeLessThan(5000);
  });
});

describe('a node on a store that allows concurrent commits', () => {
  const several = (engine: Engine): Engine =>
    new Proxy(engine, {
      get(target, property) {
        if (property === 'commitsAtOnce') return 4;
        const value = Reflect.get(target, property, target);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });

  it('S1, S2: keeps mutual exclusion and token order when commits finish out of order', async () => {
    const setup = new NodeSetup(undefined, {}, several);
    let inFlight = 0;
    let maxInFlight = 0;
    let calls = 0;
    setup.faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      calls += 1;
      inFlight += 1;
      maxInFlight = Math.max(maxInFlight, inFlight);
      const delayMs = (calls * 7) % 13;
      void setup.time.clock().setTimer(delayMs, () => {
        inFlight -= 1;
      });
      return { delayMs };
    };
    const session = await driven(setup, setup.openSession());
    const held = new Set<string>();
    const last = new Map<string, bigint>();
    const work = async (client: number) => {
      for (let round = 0; round < 6; round += 1) {
        const name = `lock-${(client * 5 + round) % 60}`;
        const id = newRequest(session);
        const answer = await setup.acquireAs(id, [{ name, mode: 'exclusive', permits: null }]);
        if (answer.kind !== 'granted') continue;
        const grant = granted(answer);
        expect(held.has(name)).toBe(false);
        held.add(name);
        expect(grant.token).toBeGreaterThan(last.get(name) ?? 0n);
        last.set(name, grant.token);
        await undefined;
        held.delete(name);
        await setup.node.release(id, [grant], true);
      }
    };
    await driven(setup, Promise.all(Array.from({ length: 200 }, (_, client) => work(client))));
    expect(maxInFlight).toBeGreaterThan(1);
    expect(last.size).toBe(60);
  });
});

/** Waits for `work` while simulated time passes. */
async function driven<T>(setup: NodeSetup, work: Promise<T>): Promise<T> {
  let done = false;
  const watched = work.finally(() => {
    done = true;
  });
  watched.catch(() => {});
  while (!done) await setup.time.advance(1);
  return watched;
}
