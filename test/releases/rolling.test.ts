import { fork } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'vitest';
import { PREVIOUS } from './release.ts';
import { TODAY } from './stores.ts';
import { haveStore, KINDS, startStore } from './test-stores.ts';

const ROUNDS = 20;
const ALL_ROUNDS = Array.from({ length: ROUNDS }, (_, i) => i + 1);

function replica({ name }, store, ...serverUrl: string[]) {
  const child = fork(
    new URL('replica-child.ts', import.meta.url),
    [name, JSON.stringify(store), ...serverUrl],
    {
      serialization: 'advanced',
      execArgv: ['--conditions=pawl-source'],
    },
  );
  const died = once(child, 'exit').then(() => [{ error: `The process of ${name} died.` }]);
  return {
    name,
    async do(step, argument) {
      child.send([step, argument]);
      const [{ value, error }] = await Promise.race([once(child, 'message'), died]);
      if (error !== undefined) throw new Error(error);
      return value;
    },
    [Symbol.dispose]: () => child.kill('SIGKILL'),
  };
}

/** Starts two replicas one after the other, and lets them compete. */
async function expectToCooperate(expect, first, second): Promise<void> {
  await first.do('start');
  await second.do('start');

  const done = await Promise.all([first, second].map((each) => each.do('compete', ROUNDS)));
  const all = (list) => done.flatMap((each) => each[list]);
  for (const list of ['turns', 'permits']) {
    const turns = all(list).sort((one, other) => Number(one.from - other.from));
    expect(turns).toHaveLength(2 * ROUNDS);
    for (const [i, turn] of turns.slice(1).entries()) {
      expect(turn.from).toBeGreaterThanOrEqual(turns[i].to);
      expect(turn.token).toBeGreaterThan(turns[i].token);
    }
  }
  for (const list of ['ticks', 'effects']) expect(all(list).sort((a, b) => a - b)).toEqual(ALL_ROUNDS);

  for (const [one, other] of [
    [first, second],
    [second, first],
  ]) {
    expect(await one.do('isFree', `of ${other.name}`)).toBe(false);
    expect(await one.do('isStale', done[0].turns[0].token)).toBe(true);
    await other.do('resume', await one.do('export', 'handed over'));
  }
  const ends = await Promise.all([first, second].map((each) => each.do('finish')));
  expect(ends).toEqual(Array(2).fill({ held: true, troubles: [] }));
}

describe.concurrent.each([
  ['a rolling upgrade', PREVIOUS, TODAY],
  ['a rollback', TODAY, PREVIOUS],
])('%s', (_, running, starting) => {
  for (const kind of KINDS) {
    it.skipIf(!haveStore(kind))(
      `U3, S1, S2, S7, J1: both releases share ${kind} and a fence, without an error or a lost lease`,
      async ({ expect }) => {
        await using store = await startStore(kind);
        using first = replica(running, store);
        using second = replica(starting, store);
        await expectToCooperate(expect, first, second);
      },
      180_000,
    );
  }

  it(`U3, S1, S2, S7, J1: clients of both releases share a server of ${starting.name}`, async ({
    expect,
  }) => {
    await using store = await startStore('sqlite');
    const engine = (await starting.load('pawl/engines/memory')).memoryEngine();
    const server = await (await starting.load('pawl/server')).serve({ engine, port: 0, graceMs: 50 });
    try {
      using first = replica(running, store, server.url);
      using second = replica(starting, store, server.url);
      await expectToCooperate(expect, first, second);
    } finally {
      await server.close();
    }
  }, 180_000);
});
