import { describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { warningsOf } from '../support/warnings.ts';

const CODE = 'PAWL_SUSPICIOUS_NAME';
const REPEAT = { onCrash: 'repeat' };
const run = () => 'ran';

describe('a name that was built from a missing value', () => {
  it('is quoted with its control characters escaped', async () => {
    const warnings = warningsOf(CODE);
    await using pawl = await connect(memoryEngine());
    await pawl.withLock('é:undefined\u009b\u202e\u2028\u061c', run);
    expect(warnings).toEqual([expect.stringContaining(String.raw`"é:undefined\u009b\u202e\u2028\u061c"`)]);
  });

  it.each(['undefined', 'charge_undefined', 'undefined:7', 'charge-[object Object]'])(
    'once warns a single time about keys with %s, runs the operations, and quotes no key',
    async (part) => {
      const [warnings, store] = [warningsOf(CODE), memoryOnceStore()];
      const calls = [1, 2].map((n) => once(store, `${part} secret${n}`, () => n, REPEAT));
      expect(await Promise.all(calls)).toEqual([1, 2]);
      expect(warnings).toEqual([expect.stringMatching(/^A key of once (?!.*secret)/)]);
    },
  );

  it.each([
    ['withLock', (pawl, name) => pawl.withLock(name, run)],
    ['a list of locks', (pawl, name) => pawl.withLock(['other', name], run)],
    ['acquire', (pawl, name) => pawl.acquire(name).then(run)],
    ['a semaphore', (pawl, name) => pawl.semaphore(name, 2).withPermit(run)],
    ['oncePer', async (pawl, name) => (await pawl.oncePer(name, 1, run)).value],
    ['singleFlight', (pawl, name) => pawl.singleFlight(name, { read() {}, compute: run })],
  ])('%s warns about the first such lock name, and still takes the locks', async (_call, call) => {
    const warnings = warningsOf(CODE);
    await using pawl = await connect(memoryEngine());
    const calls = ['a:undefined', 'b:[object Object]'].map((name) => call(pawl, name));
    expect(await Promise.all(calls)).toEqual(['ran', 'ran']);
    expect(warnings).toEqual([expect.stringContaining('"a:undefined"')]);
  });

  it("a lock name's warning goes to the client's log, and doesn't silence the one about a key", async () => {
    const [warnings, entries] = [warningsOf(CODE), []];
    await using pawl = await connect(memoryEngine(), { log: (entry) => entries.push(entry) });
    for (const name of ['a:undefined', 'b:undefined'])
      await pawl.withLock(name, () => once(memoryOnceStore(), name, run, REPEAT));
    expect(entries).toMatchObject([{ code: CODE }, { code: CODE }]);
    expect(warnings).toEqual([expect.stringMatching(/^A key of once/)]);
  });

  it.each(['undefinedness', 'isundefined', 'Undefined', 'object', 'null'])(
    "doesn't warn about %s",
    async (name) => {
      const warnings = warningsOf(CODE);
      await using pawl = await connect(memoryEngine());
      await pawl.withLock(name, () => once(memoryOnceStore(), name, run, REPEAT));
      expect(warnings).toEqual([]);
    },
  );
});
