import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { connect, describe as describeValue, HeldError, open } from '../../src/index.ts';
import { RELEASES, release } from '../releases/release.ts';
import { ask, running } from '../server/setup.ts';

describe('the API of 0.1.0 (4c317ed)', () => {
  it('U1: open returns a client synchronously, and closing it leaves the engine open', async () => {
    const engine = memoryEngine();
    const first = open(engine, { maxWaiters: 5 });
    const { token } = await first.acquire('x');
    await first.close();
    await using second = open(engine);
    expect((await second.acquire('x')).token).toBeGreaterThan(token);
  });

  it('U1: acquire and elect accept the options of withLock, but reject a misspelled one', async () => {
    await using pawl = await connect(memoryEngine());
    const settings = Object.freeze({ ttlMs: 5000, reentrant: true });
    await (await pawl.acquire('x', settings)).release();
    expect(await pawl.elect('x', settings, () => 'led')).toBe('led');
    await expect(pawl.withLock('x', settings, () => pawl.acquire('x', settings))).rejects.toMatchObject({
      code: 'PAWL_REENTRANT_ACQUIRE',
    });
    await expect(pawl.acquire('x', { ...settings, ttl: 5 })).rejects.toMatchObject({
      code: 'PAWL_UNKNOWN_OPTION',
    });
  });

  it('U1: HeldError takes a detail, and describe is exported', async () => {
    const old = await release('0.1.0', '4c317ed').load('pawl');
    const error = new HeldError('x', 'try at noon');
    expect(error).toMatchObject({
      lock: 'x',
      holders: [],
      message: expect.stringContaining('; try at noon.'),
    });
    for (const value of ['a', 1n, [], null]) expect(describeValue(value)).toBe(old.describe(value));
  });

  it('U1: MemoryFaults.onWake decides how often a message arrives', async () => {
    const faults = new MemoryFaults();
    faults.onWake = () => 2;
    const engine = memoryEngine({ faults });
    const heard = [];
    engine.subscribe('inbox', (text) => heard.push(text));
    const messages = [{ inbox: 'inbox', text: 'a' }];
    await engine.commit([{ conditions: [], alive: [], puts: [], deletes: [], messages }]);
    expect(heard).toEqual(['a', 'a']);
  });

  it('U1: MemoryStore reports ended sessions through onEnded and endedSessions', async () => {
    const store = new MemoryStore();
    for (const id of ['a', 'b']) store.openSession(id, 1000, 0);
    store.endSession('a');
    const heard = [];
    store.onEnded((ids) => heard.push(ids));
    store.endSession('b');
    await setImmediate();
    expect(heard).toEqual([['a'], ['b']]);
    store.forget(['a']);
    expect(store.endedSessions()).toEqual(['b']);
  });

  it('U1: serve takes renewSessions', async () => {
    const { server } = await running({ renewSessions: false });
    expect((await ask(server.url, 'POST', '/v1/sessions', {})).status).toBe(200);
  });
});

it.each(RELEASES)('U1: the OpenAPI document has each schema of %s, with its fields', async (release) => {
  const engine = (await release.load('pawl/engines/memory')).memoryEngine();
  const old = await (await release.load('pawl/server')).serve({ engine, port: 0, graceMs: 50 });
  onTestFinished(() => old.close());
  const namesAt = async ({ url }) =>
    Object.entries((await ask(url, 'GET', '/openapi.json')).body.components.schemas).flatMap(
      ([name, schema]) => [name, ...Object.keys(schema.properties ?? {}).map((field) => `${name}.${field}`)],
    );
  const today = await namesAt((await running()).server);
  expect((await namesAt(old)).filter((name) => !today.includes(name))).toEqual([]);
});
