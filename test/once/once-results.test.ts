import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { allowWarning } from '../support/warnings.ts';

const REPEAT = { onCrash: 'repeat' } as const;
const USAGE = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

/** What a second call returns. */
async function replayOf(result: unknown) {
  allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
  const store = memoryOnceStore();
  expect(await once(store, 'k', () => result, REPEAT)).toBe(result);
  return once(store, 'k', expect.unreachable, REPEAT);
}

describe('a result that JSON cannot represent', () => {
  it.each([
    ['ok of a Response', new Response(), (response) => response.ok],
    ['the size of a nested Set', { failed: new Set([1]) }, ({ failed }) => failed.size],
    [
      'the size of a Set that is 30 levels deep',
      Array.from({ length: 30 }).reduce((inner) => [inner], new Set([1])),
      (nested) => nested.flat(30)[0].size,
    ],
    ['the items of a Set', new Set([1]), Array.from],
    ['the stack of an error', new Error('declined'), ({ stack }) => stack],
    ['a stream as a body', new Blob(['pdf']).stream(), (body) => new Response(body)],
    ['bytes as a body', new Uint8Array([1]), (body) => new Response(body)],
    ['the bytes of an ArrayBuffer', new ArrayBuffer(1), (buffer) => new Uint8Array(buffer)],
    ['parameters in a template', new URLSearchParams('a=1'), (query) => `?${query}`],
  ])('O3: a replay throws when it reads %s', async (_, result, read) => {
    const replay = await replayOf(result);
    expect(() => read(replay)).toThrow(USAGE);
  });

  it("O3: a replay throws for a class's getter, instead of returning undefined", async () => {
    class Charge {
      id = 1;
      get paid() {
        return true;
      }
    }
    const replay = await replayOf(new (class extends Charge {})());
    expect(replay.id).toBe(1);
    expect(() => replay.paid).toThrow('"paid" of its result was not recorded');
  });

  it('O3: a replay can still be copied, and its plain parts can be read', async () => {
    const replay = await replayOf({ id: 1, error: Object.assign(new Error(), { code: 51 }) });
    expect([replay.error.code, replay.error.other]).toEqual([51, undefined]);
    expect(JSON.stringify(structuredClone(replay))).toBe(
      '{"id":1,"error":{"code":51,"name":"Error","message":""}}',
    );
  });

  it('O3: a replay has the name and the message of a decline that was returned as an error', async () => {
    const { error } = await replayOf({ error: new RangeError('declined') });
    expect([error.name, error.message, `${error}`]).toEqual([
      'RangeError',
      'declined',
      'RangeError: declined',
    ]);
  });

  it('O3: the first call gets a Date as a string, like a replay, and the original of the Map next to it', async () => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    const rates = new Map([['a', 1]]);
    const first = await once(memoryOnceStore(), 'k', () => ({ at: new Date(0), rates }), REPEAT);
    expect(first.at).toBe('1970-01-01T00:00:00.000Z');
    expect(first.rates).toBe(rates);
  });

  it('O3: a replay throws for a Set that only toJSON reveals', async () => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    class Report {
      id = 1;
      toJSON() {
        return new Set([this.id]);
      }
    }
    const store = memoryOnceStore();
    await once(store, 'k', () => new Report(), REPEAT);
    const replay = await once(store, 'k', expect.unreachable, REPEAT);
    expect(() => replay.size).toThrow(USAGE);
  });

  it('O5: names the cycle between entities that have a getter', async () => {
    class Entity {
      get label() {
        return 'an entity';
      }
    }
    const order = new Entity();
    order.payment = Object.assign(new Entity(), { order });
    await expect(once(memoryOnceStore(), 'k', () => order, REPEAT)).rejects.toThrow('circular');
  });

  it('O5: names the cycle between plain objects', async () => {
    const order = {};
    order.payments = [{ order }, { order }];
    await expect(once(memoryOnceStore(), 'k', () => order, REPEAT)).rejects.toThrow('circular');
  });

  it("U3: a record that doesn't name its missing members replays as it is", async () => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    const store = memoryOnceStore();
    store.finish('k', '{}\t', undefined);
    expect(await once(store, 'k', expect.unreachable, REPEAT)).toEqual({});
  });
});

describe('a Response as the result', () => {
  it.each([401, 408, 429, 500, 503])('O2: counts as a thrown error with the status %i', async (status) => {
    const [store, cause] = [memoryOnceStore(), new Response(null, { status })];
    for (const result of [cause, [7, cause], { id: 7, response: cause }])
      await expect(once(store, 'k', () => result, REPEAT)).rejects.toMatchObject({
        code: 'PAWL_UNEXPECTED_RESPONSE',
        status,
        cause,
      });
    expect(await once(store, 'k', ({ repeat }) => ({ repeat, status }), REPEAT)).toEqual({
      repeat: true,
      status,
    });
  });

  it.each([200, 402, 409])('O3: is final with the status %i', async (status) => {
    await replayOf(new Response(null, { status }));
  });
});

describe("an SDK's { data, error } as the result", () => {
  const cause = { statusCode: 422, message: 'No such address' };

  it('O2: counts as a thrown error, which didNothing can judge', async () => {
    const store = memoryOnceStore();
    const options = { onCrash: 'refuse', didNothing: (error) => error.cause.statusCode === 422 };
    await expect(once(store, 'k', () => ({ data: null, error: cause }), options)).rejects.toMatchObject({
      code: 'PAWL_UNEXPECTED_RESPONSE',
      message: expect.stringContaining('No such address'),
      status: 422,
    });
    expect(await once(store, 'k', () => 'sent', options)).toBe('sent');
  });

  it.each([{ error: 'card_declined' }, { ok: false, error: cause }])(
    'O3: is not confused with %j, which is final',
    async (decline) => {
      const store = memoryOnceStore();
      await once(store, 'k', () => decline, REPEAT);
      expect(await once(store, 'k', expect.unreachable, REPEAT)).toEqual(decline);
    },
  );
});

describe('a large result, which is parsed while the store records it', () => {
  const lines = Array.from({ length: 100 }, (_, id) => ({ id, paidAt: new Date(id) }));

  function slowStore() {
    const store = memoryOnceStore();
    return { ...store, finish: (...args) => sleep(5).then(() => store.finish(...args)) };
  }

  it('O3: is the same in the first call as in a replay', async () => {
    const store = slowStore();
    const first = await once(store, 'k', () => lines, REPEAT);
    expect(first[1]).toEqual({ id: 1, paidAt: '1970-01-01T00:00:00.001Z' });
    expect(await once(store, 'k', expect.unreachable, REPEAT)).toEqual(first);
  });

  it('O7: gives way to another result that the key got meanwhile', async () => {
    allowWarning('PAWL_ONCE_UNRECORDED', 'may have happened twice');
    const store = slowStore();
    const charge = () => store.finish('k', '"settled"').then(() => lines);
    expect(await once(store, 'k', charge, REPEAT)).toBe('settled');
  });

  it('O3: keeps its original parts if JSON cannot represent them', async () => {
    allowWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON');
    const failed = new Set([1]);
    expect((await once(slowStore(), 'k', () => ({ lines, failed }), REPEAT)).failed).toBe(failed);
  });
});
