import { fork } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'vitest';
import { PREVIOUS, release } from './release.ts';
import { TODAY } from './stores.ts';
import { haveStore, KINDS, startStore } from './test-stores.ts';

const ROUNDS = 20;
const ALL_ROUNDS = Array.from({ length: ROUNDS }, (_, i) => i + 1);

function replica(name, store) {
  const child = fork(new URL('replica-child.ts', import.meta.url), [name, JSON.stringify(store)], {
    serialization: 'advanced',
    execArgv: ['--conditions=pawl-source', '--disable-warning=ExperimentalWarning'],
  });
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

describe.concurrent.each([
  [TODAY, PREVIOUS.name],
  [PREVIOUS.name, TODAY],
  // docs/upgrading.md tells its users to skip 0.2.0.
  [release('0.1.0', '811f433').name, TODAY],
])('a store that %s has prepared, and a process of %s that starts later', (firstName, secondName) => {
  for (const kind of KINDS) {
    it.skipIf(!haveStore(kind))(
      `U3, S1, S2, S7, J1: they share ${kind} and a fence, without an error or a lost lease`,
      async ({ expect }) => {
        await using store = await startStore(kind);
        using first = replica(firstName, store);
        using second = replica(secondName, store);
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
      },
      180_000,
    );
  }
});
