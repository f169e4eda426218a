import { Pool } from 'pg';
import { describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect, Pawl } from '../../src/index.ts';

const nothing = () => {};

describe('an error says how to fix a common mistake', () => {
  it.each([
    [
      'a promise as the callback',
      (pawl) => pawl.withLock('x', Promise.resolve()),
      'work',
      /^withLock .*a promise.*\(\) => doWork\(\)/,
    ],
    [
      'a duration as the options',
      (pawl) => pawl.withLock(['x'], 5000, nothing),
      'options',
      '{ ttlMs: 5000 }',
    ],
    [
      'no tick for oncePer',
      (pawl) => pawl.oncePer('x', nothing),
      'work',
      /arguments before it.*scheduled time/,
    ],
    [
      'a time zone in the options of oncePer',
      (pawl) => pawl.oncePer('x', { exactly: 1 }, nothing, { timezone: 'UTC' }),
      'timezone',
      'time zone to your scheduler',
    ],
    [
      'a time zone next to everyMs',
      (pawl) => pawl.oncePer('x', { everyMs: 1000, tz: 'UTC' }, nothing),
      'tz',
      'time zone to your scheduler',
    ],
    ['no callback for elect', (pawl) => pawl.elect('x'), 'lead', 'elect(name, callback)'],
    [
      'a name for withPermit',
      (pawl) => pawl.semaphore('x', 2).withPermit('x', nothing),
      'options',
      'withPermit(callback)',
    ],
    ['a callback for acquire', (pawl) => pawl.acquire('x', nothing), 'options', 'use withLock'],
    [
      'options before the job',
      (pawl) => pawl.oncePer('x', { exactly: 1 }, {}, nothing),
      'work',
      'oncePer(name, tick, callback, options)',
    ],
    [
      'a cron expression as the tick',
      (pawl) => pawl.oncePer('x', '0 3 * * *', nothing),
      'tick',
      /scheduler.*everyMs/,
    ],
    [
      'only a function for singleFlight',
      (pawl) => pawl.singleFlight('x', nothing),
      'options',
      '{ read, compute }',
    ],
    ['only a list for spread', (pawl) => pawl.spread('x', ['a'], nothing), 'options', '{ shards }'],
    ['no token for breakLock', (pawl) => pawl.breakLock('x'), 'options', '{ token, reason }'],
    ['a string as a duration', (pawl) => pawl.acquire('x', { ttlMs: '30s' }), 'ttlMs', 'Pass a number'],
    ['a number as a label', (pawl) => pawl.acquire('x', { owner: { id: 7 } }), 'owner', '"id" was 7'],
    [
      "another library's option",
      (pawl) => pawl.acquire('x', { retryCount: 3 }),
      'retryCount',
      'waitMs limits',
    ],
    [
      "a lock's option for the client",
      () => connect(memoryEngine(), { ttlMs: 5000 }),
      'ttlMs',
      '{ defaults: { ttlMs',
    ],
    [
      'settings instead of a client',
      () => connect({ database: 'shop' }),
      'where',
      /^Pawl needs a connection string/,
    ],
    ['a client that was not awaited', () => connect(Promise.resolve()), 'where', 'Await it'],
    ['a host without a scheme', () => connect('127.0.0.1:1'), 'where', /^The connection string .*scheme/],
    [
      'a header as the access token',
      () => connect('http://127.0.0.1:1', { token: 'Bearer secret' }),
      'token',
      /^(?!.*secret).*"Bearer ". Remove/,
    ],
  ])('%s', async (_mistake, call, parameter, advice) => {
    await using pawl = await connect(memoryEngine());
    const error = await call(pawl).catch((thrown) => thrown);
    expect(error.parameter).toBe(parameter);
    expect(error.message).toMatch(advice);
    expect(error.stack).toContain(error.message);
  });

  it.each([
    ['a pool', new Pool()],
    ['a list of clients', [new Pool()]],
    ['a connection string', 'postgres://app:secret@127.0.0.1:1/shop'],
    ['an engine', memoryEngine()],
    ['nothing', undefined],
  ])('new Pawl with %s', async (_kind, where) => {
    await using pawl = new Pawl(where);
    const error = {
      name: 'TypeError',
      message: expect.stringMatching(/^(?!.*secret).*connect\(.*createPawl\(/),
    };
    await expect(pawl.withLock('x', nothing)).rejects.toMatchObject(error);
    await expect(pawl.inspect('x')).rejects.toMatchObject(error);
  });

  it('using a lease after its callback, its export or its client has ended', async () => {
    const pawl = await connect(memoryEngine());
    const released = await pawl.withLock('a', (lease) => lease);
    const [exported, closed] = [await pawl.acquire('b'), await pawl.acquire('c')];
    await exported.export();
    await pawl.close();
    expect(() => released.assertHeld()).toThrow('before your callback returns');
    expect(() => exported.assertHeld()).toThrow('pawl.resume');
    expect(() => closed.assertHeld()).toThrow('its client was closed');
  });
});
