import { describe, expect, it } from 'vitest';
import { sharingCommits } from '../../src/once/own/shared-commits.ts';
import { StatementQueue } from '../../src/once/statement-queue.ts';
import { sleep, turn } from '../../src/runtime/clock.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

const keysOf = (length: number) => Array.from({ length }, (_, i) => `key ${String(i).padStart(2, '0')}`);

/** @param commit decides how long a batch takes, and whether it fails */
function setUp(commit: (keys: string[], mayWait: boolean) => unknown = () => {}, connections = 1) {
  const clock = new SimulatedClock();
  const queue = new StatementQueue(clock, { connections, starts: connections, abandons: true });
  const batches: string[][] = [];
  const share = sharingCommits(
    queue,
    {
      async send(writes, _lane, mayWait) {
        const keys = writes.map(({ key }) => key);
        batches.push(keys);
        await commit(keys, mayWait);
        return keys.map((key) => `stored ${key}`);
      },
      isLocked: ({ code }) => code === 'locked',
      mayBeOneWrite: ({ code }) => ['rolled back', 'locked'].includes(code),
    },
    clock,
  );
  const write = (key: string, lane = 'starts') =>
    share(lane, { key, statement: lane }).catch(({ code }) => code);
  return { clock, queue, batches, write };
}

describe('writes of once that share a commit', () => {
  it('O13: sends a write without waiting for company, or for a timer', async () => {
    const { batches, write } = setUp();
    expect([await write('a'), await write('b')]).toEqual(['stored a', 'stored b']);
    expect(batches).toEqual([['a'], ['b']]);
  });

  it('O13: sends every write once, at most 16 together, and gives each its own result', async () => {
    const { batches, write } = setUp();
    const keys = keysOf(35).toReversed();
    expect(await Promise.all(keys.map((key) => write(key)))).toEqual(keys.map((key) => `stored ${key}`));
    expect(batches.map(({ length }) => length)).toEqual([16, 16, 3]);
  });

  it('O13: locks the keys of every batch in the same order', async () => {
    const { batches, write } = setUp();
    await Promise.all(['b', 'c', 'a'].map((key) => write(key)));
    expect(batches).toEqual([['a', 'b', 'c']]);
  });

  it('O11, O13: gathers the writes that wait for a connection, and sends the results first', async () => {
    const first = Promise.withResolvers();
    const { batches, write } = setUp(() => first.promise);
    const writes = [];
    for (const [key, lane] of [['a'], ['b'], ['c', 'results'], ['d'], ['e', 'results']]) {
      writes.push(write(key, lane));
      await turn();
    }
    first.resolve();
    await Promise.all(writes);
    expect(batches).toEqual([['a'], ['c', 'e'], ['b', 'd']]);
  });

  it('O13: sends each write alone after a rollback, so that only the bad one fails', async () => {
    const { write } = setUp((keys) => keys.includes('bad') && Promise.reject({ code: 'rolled back' }));
    const results = await Promise.all(['a', 'bad', 'c'].map((key) => write(key)));
    expect(results).toEqual(['stored a', 'rolled back', 'stored c']);
  });

  it('O13: repeats no write of a batch that may have committed', async () => {
    const { batches, write } = setUp(() => Promise.reject({ code: 'ECONNRESET' }));
    expect(await Promise.all(['a', 'b'].map((key) => write(key)))).toEqual(['ECONNRESET', 'ECONNRESET']);
    expect(batches).toHaveLength(1);
  });

  it('O11: adds no write to a batch that has timed out in the queue', async () => {
    const { clock, queue, write } = setUp();
    void queue.run('results', () => sleep(clock, 70_000)).catch(() => {});
    const early = write('a');
    await clock.advance(70_000);
    expect([await early, await write('b')]).toEqual(['PAWL_ENGINE_UNAVAILABLE', 'stored b']);
  });
});

describe('writes of once that meet a locked row', () => {
  /** Three connections to a server on which a write gives up on a locked row after a second, unless it may wait. */
  function withLocks(...keys: string[]) {
    const locks = new Set(keys);
    const parts = setUp(async (written, mayWait) => {
      const isLocked = () => written.some((key) => locks.has(key));
      do if (isLocked()) await sleep(parts.clock, 1000);
      while (mayWait && isLocked());
      if (isLocked()) throw { code: 'locked' };
    }, 3);
    /** A batch is sent in the real event loop. */
    async function advance(seconds: number) {
      for (let second = 0; second < seconds; second += 1) await turn().then(() => parts.clock.advance(1000));
    }
    return { ...parts, locks, advance };
  }

  it.each([
    ['retries of one key', Array(100).fill('locked')],
    ['keys', keysOf(20)],
  ])('O13: sends other starts while many %s wait, and those when their rows are free', async (_, keys) => {
    const { write, locks, advance } = withLocks(...keys);
    const waiting = Promise.all(keys.map((key) => write(key)));
    await advance(10);
    expect(await write('other')).toBe('stored other');
    locks.clear();
    await advance(3);
    expect(await waiting).toEqual(keys.map((key) => `stored ${key}`));
  });

  it("O13: doesn't let a row that stays locked hold up the start of one that has become free", async () => {
    const { write, locks, advance } = withLocks('long', 'brief');
    void write('long');
    const brief = write('brief');
    await advance(5);
    locks.delete('brief');
    await advance(3);
    expect(await brief).toBe('stored brief');
  });

  it('O11: gives up a start after a minute, but lets a result go on waiting', async () => {
    const { write, locks, batches, advance } = withLocks('a', 'b');
    const starts = Promise.all([write('a'), write('a')]);
    await advance(30);
    const result = write('b', 'results');
    await advance(35);
    expect(await starts).toEqual(Array(2).fill('PAWL_ENGINE_UNAVAILABLE'));
    locks.clear();
    await advance(2);
    expect(await result).toBe('stored b');
    expect(batches.filter(([key]) => key === 'b')).toHaveLength(2);
  });
});
