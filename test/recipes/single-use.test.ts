import { describe, expect, it, vi } from 'vitest';
import { memoryOnceStore } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const codeOf = (call) => call.catch((error) => error.code ?? error.message);
const times = (count, make) => Array.from({ length: count }, make);

describe('singleFlight with a single-use input', () => {
  function account() {
    const world = new World();
    const clock = world.time.clock();
    const store = memoryOnceStore(clock);
    const row = { refresh: 'secret 0', access: undefined };
    const spent = [];
    /** @param answered runs after the provider has answered */
    const get = ({ pawl }, { answered, didNothing, ...more } = {}) =>
      pawl.singleFlight('account', {
        read: () => row.access,
        singleUse: { store, input: () => row.refresh, didNothing },
        async compute(input) {
          const n = spent.push(input);
          await answered?.();
          Object.assign(row, { refresh: `secret ${n}`, access: `access ${n}` });
          return row.access;
        },
        ...more,
      });
    const [a, ...others] = times(4, () => world.process());
    /** The first replica loses its lease after the provider has answered, and stays away for a while. */
    const stall = async (ms) => {
      const answered = () => {
        a.faults.unreachable = true;
        return sleep(clock, ms);
      };
      const call = get(a, { answered });
      await world.advance(10);
      return { call };
    };
    return { world, store, row, spent, get, stall, a, others };
  }

  it('spends each input once, and the others wait for a late result', async () => {
    const { world, row, spent, get, stall, others } = account();
    const { call } = await stall(30_000);
    const calls = [call, ...others.flatMap((each) => times(5, () => get(each)))];
    expect(new Set(await world.settle(Promise.all(calls)))).toEqual(new Set(['access 1']));
    row.access = undefined;
    expect(await world.settle(get(others[0]))).toBe('access 2');
    expect(spent).toEqual(['secret 0', 'secret 1']);
  });

  it('reports that the holder died after recording the input as spent, without revealing the input', async () => {
    const { world, store, spent, get, stall, others } = account();
    await stall(2 ** 30);
    const calls = others.flatMap((each) =>
      times(2, () => get(each, { waitMs: 15_000 }).catch((error) => error)),
    );
    const errors = [...(await world.settle(Promise.all(calls))), await world.failure(get(others[0]))];
    expect(errors.map(({ code }) => code)).toEqual([
      ...times(6, () => 'PAWL_ONCE_RUNNING'),
      'PAWL_ONCE_UNFINISHED',
    ]);
    for (const { message } of errors) expect(message).toContain('died');
    expect(errors[6].message).toContain('pawl once forget');
    expect(JSON.stringify([errors, store.unfinished()])).not.toContain('secret');
    expect(spent).toHaveLength(1);
    store.forget(errors[6].resource, errors[6].run);
    expect(await world.settle(get(others[0]))).toBe('access 2');
  });

  it('G5: remembers a spent input indefinitely without keepMs', async () => {
    const { world, row, spent, get, a, others } = account();
    await world.settle(get(a));
    Object.assign(row, { refresh: 'secret 0', access: undefined });
    await world.advance(86_400_000);
    await world.failure(get(others[0]));
    expect(spent).toEqual(['secret 0']);
  });

  it("G5: doesn't spend the next input if a late holder stores it during the read under the lock", async () => {
    const { world, row, spent, get, a, others } = account();
    await world.settle(get(a));
    const late = { ...row };
    Object.assign(row, { refresh: 'secret 0', access: undefined });
    const read = vi
      .fn(() => row.access)
      .mockReturnValueOnce(undefined)
      .mockImplementationOnce(() => void Object.assign(row, late));
    expect([await world.settle(get(others[0], { read })), spent]).toEqual(['access 1', ['secret 0']]);
  });

  it('after a failure, spends the input again only if didNothing says so (docs/tasks/token-refresh.md)', async () => {
    const { world, spent, get, a, others } = account();
    const answered = () => Promise.reject(new Error('timeout'));
    expect(await world.settle(codeOf(get(a, { answered, didNothing: () => true })))).toBe('timeout');
    expect(await world.settle(codeOf(get(a, { answered })))).toBe('timeout');
    expect(await world.settle(codeOf(get(others[0])))).toBe('PAWL_ONCE_UNFINISHED');
    expect(spent).toHaveLength(2);
  });

  it.each(['expired', 'force-released'])(
    'G3: gives its caller the error of a compute whose lease was %s',
    async (how) => {
      const {
        world,
        spent,
        get,
        a,
        others: [{ pawl }],
      } = account();
      const answered = async () => {
        const [{ token }] = (await pawl.inspect('account')).holders;
        if (how === 'expired') a.clock.jumpWall(60_000);
        else await pawl.breakLock('account', { token, reason: 'a test' });
        await sleep(a.clock, 500);
        throw new Error('timeout');
      };
      expect([await world.settle(codeOf(get(a, { answered }))), spent]).toEqual(['timeout', ['secret 0']]);
    },
  );

  it('returns the value if the end of the attempt cannot be recorded', async () => {
    const { world, store, get, a } = account();
    store.finish = () => Promise.reject(new Error('down'));
    expect(await world.settle(get(a))).toBe('access 1');
  });

  it('G5: leaves an input unspent if the response to recording it is lost in an outage', async () => {
    const { world, store, spent, get, a, others } = account();
    const { begin, forget } = store;
    const down = () => Promise.reject(new Error('down'));
    Object.assign(store, { begin: (...given) => begin(...given) && down(), forget: down });
    expect(await world.settle(codeOf(get(a)))).toBe('PAWL_ENGINE_UNAVAILABLE');
    await world.advance(30_000);
    Object.assign(store, { begin, forget });
    expect([await world.settle(get(others[0]), 1000), spent]).toEqual(['access 1', ['secret 0']]);
  });

  it('explains the mistake to the next caller if compute stored nothing', async () => {
    const { world, get, a } = account();
    expect(await world.settle(get(a, { compute: () => 'only returned' }))).toBe('only returned');
    expect((await world.failure(get(a))).message).toContain('compute must store both');
  });

  it('spends the input once without any lock, with failOpen', async () => {
    const { world, spent, get, others } = account();
    for (const { faults } of others) faults.unreachable = true;
    const calls = others.map((each) => get(each, { failOpen: true }));
    expect(await world.settle(Promise.all(calls))).toEqual(times(3, () => 'access 1'));
    expect(spent).toHaveLength(1);
  });
});
