import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { missingValueIn } from '../../src/runtime/suspicious-names.ts';

const REPEAT = { onCrash: 'repeat' };
const REFUSED = { code: 'PAWL_INVALID_ARGUMENT', message: expect.stringContaining('allowAnyName: true') };
const run = () => 'ran';

describe('a name that was built from a missing value', () => {
  it.each([
    'undefined',
    'charge_undefined',
    'undefined:7',
    'charge-[object Promise]',
    'report:Invalid Date',
    'null',
    'charge-NaN',
    'orders/null',
    'user:null:profile',
    'tenant:7:charge-null',
  ])('O3: once rejects the key %s, unless any key is allowed', async (key) => {
    const store = memoryOnceStore();
    await expect(once(store, key, expect.unreachable, REPEAT)).rejects.toThrow('allowAnyKey: true');
    expect(await once(store, key, run, { ...REPEAT, allowAnyKey: true })).toBe('ran');
  });

  it.each([
    ['withLock', (pawl, name) => pawl.withLock(name, run)],
    ['a list of locks', (pawl, name) => pawl.withLock(['other', name], run)],
    ['acquire', (pawl, name) => pawl.acquire(name).then(run)],
    ['a semaphore', (pawl, name) => pawl.semaphore(name, 2).withPermit(run)],
    ['elect', (pawl, name) => pawl.elect(name, {}, run)],
    ['oncePer', async (pawl, name) => (await pawl.oncePer(name, { exactly: 1 }, run)).value],
    ['singleFlight', (pawl, name) => pawl.singleFlight(name, { read: run, compute: run })],
    ['spread', (pawl, name) => pawl.spread(name, { shards: [], signal: AbortSignal.abort() }, run).then(run)],
  ])('%s rejects it, unless the client allows any name', async (_call, call) => {
    await using strict = await connect(memoryEngine());
    await expect(call(strict, 'a:undefined')).rejects.toMatchObject(REFUSED);
    await using lenient = await connect(memoryEngine(), { allowAnyName: true });
    expect(await call(lenient, 'a:undefined')).toBe('ran');
  });

  it('can be inspected and force-released by any client', async () => {
    const engine = memoryEngine();
    await using holder = await connect(engine, { allowAnyName: true });
    await using operator = await connect(engine);
    await holder.acquire('a:undefined');
    const [{ token }] = (await operator.inspect('a:undefined')).holders;
    await operator.breakLock('a:undefined', { token, reason: 'stuck' });
    expect((await operator.inspect('a:undefined')).holders).toEqual([]);
  });

  it('is quoted with its control characters escaped', async () => {
    await using pawl = await connect(memoryEngine());
    await expect(pawl.withLock('é:undefined\u009b\u202e\u2028\u061c', run)).rejects.toThrow(
      String.raw`"é:undefined\u009b\u202e\u2028\u061c"`,
    );
  });

  it("isn't found in ordinary names or random IDs", () => {
    const names = [
      'undefinedness',
      'Undefined',
      'object',
      'annull',
      'null-hypothesis',
      'mail:7:/dev/null',
      'job-V1St_NaN',
    ];
    const ids = Array.from({ length: 10_000 }, () => `charge:${randomBytes(16).toString('base64url')}`);
    expect([...names, ...ids].filter(missingValueIn)).toEqual([]);
  });
});
