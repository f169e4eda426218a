import { setTimeout as sleep } from 'node:timers/promises';
import { describe, it } from 'vitest';
import { sharedStore, WAYS } from './fleet.ts';
import { PREVIOUS } from './release.ts';
import { TODAY } from './stores.ts';

describe.for(WAYS)('a semaphore of both releases on one store, %s', (way) => {
  async function nodes(onTestFinished) {
    const { client } = await sharedStore(way, onTestFinished);
    return { current: await client(TODAY), old: await client(PREVIOUS) };
  }

  it.for([
    [3, 3],
    [2, 5],
    [5, 2],
  ])(
    'U3, S12: never exceeds the higher of an old limit of %i and a new one of %i',
    async ([oldLimit, newLimit], { expect, onTestFinished }) => {
      const { current, old } = await nodes(onTestFinished);
      let [running, most] = [0, 0];
      const work = async () => {
        most = Math.max(most, ++running);
        await sleep(20);
        running -= 1;
      };
      const outcomes = new Set<string>();
      async function keepCalling(pawl, limit: number, name: string) {
        for (let round = 0; round < 8; round += 1) {
          const call = pawl.semaphore('exports', limit).withPermit(work);
          outcomes.add(
            `${name} ${await call.then(
              () => 'ran',
              ({ code }) => sleep(20, code),
            )}`,
          );
        }
      }
      await Promise.all(
        Array.from({ length: 12 }, (_, i) =>
          i < 6
            ? keepCalling(old, oldLimit, 'old')
            : sleep(30).then(() => keepCalling(current, newLimit, 'new')),
        ),
      );
      expect([...outcomes].sort()).toEqual(['new ran', 'old ran']);
      expect(most).toBeLessThanOrEqual(Math.max(oldLimit, newLimit));
    },
  );

  it('U3: each release hands permits to the waiters of the other', async ({ expect, onTestFinished }) => {
    const { current, old } = await nodes(onTestFinished);
    const whenQueued = () => expect.poll(async () => (await current.inspect('exports')).waiting).toBe(1);
    const [first] = [
      await old.semaphore('exports', 2).acquire(),
      await old.semaphore('exports', 2).acquire(),
    ];
    const waiting = current.semaphore('exports', 2).acquire();
    await whenQueued();
    await first.release();
    const second = await waiting;
    const oldWaiting = old.semaphore('exports', 2).acquire();
    await whenQueued();
    await second.release();
    expect([second.slot, (await oldWaiting).slot]).toEqual([0, 0]);
  });
});
