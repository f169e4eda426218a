import { spawnSync } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { open } from '../../src/client/open.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { EngineUnavailableError } from '../../src/errors/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { warnOnce } from '../../src/runtime/warnings.ts';
import { expectWarning } from '../support/warnings.ts';
import { World } from './world.ts';

function setup() {
  const world = new World();
  const entries = [];
  const own = world.process({ log: (entry) => entries.push(JSON.parse(JSON.stringify(entry))) });
  return { world, entries, other: world.process().pawl, ...own };
}

describe('the log of a client', () => {
  it('C7: goes to standard error without the log option, with the stack of a failed job', async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
    onTestFinished(() => printed.mockRestore());
    const world = new World();
    const { pawl } = world.process();
    pawl.every('job', 60_000, () => Promise.reject(new Error('100%s broken')), { onCrash: 'skip' });
    await world.advance(61_000);
    expect(printed.mock.calls).toEqual([['pawl: %s', expect.stringMatching(/"job".*100%s broken\n +at /)]]);
  });

  it('C7: stays empty during normal locking', async () => {
    const { world, pawl, clock, entries } = setup();
    await world.settle(Promise.all([1, 2].map(() => pawl.withLock('x', () => sleep(clock, 20_000)))));
    await world.settle(pawl.close({ drainMs: 1000 }));
    expect(entries).toEqual([]);
  });

  const pauseFor = async ({ world, clock }, ms) => {
    clock.stall();
    await world.advance(ms);
    clock.resume();
  };
  it.each([
    ['storeSilent', /store was silent/, ({ faults }) => Object.assign(faults, { unreachable: true })],
    ['processPaused', /did not run for 1[12]\d{3} ms.*worker thread/, (all) => pauseFor(all, 12_000)],
    ['clockJumped', /jumped 60000 ms/, ({ clock }) => clock.jumpWall(60_000)],
    [
      'broken',
      /broken \(it hangs\)/,
      ({ other }, { token }) => other.breakLock('x', { token, reason: 'it hangs' }),
    ],
    ['maxHoldMs', /maxHoldMs/, (_, lease) => lease.extendHold(100)],
  ])('C7: names %s as the cause of a lost lease, as the errors do', async (cause, words, injectFault) => {
    const all = setup();
    const { world, pawl, entries } = all;
    const granted = Promise.withResolvers();
    const work = (lease) => sleep(world.time.clock(), granted.resolve(lease) ?? 20_000);
    const call = pawl.withLock('x', work).catch((error) => error);
    const lease = await world.settle(granted.promise);
    await injectFault(all, lease);
    const message = expect.stringMatching(words);
    expect([await world.settle(call), lease.signal.reason]).toMatchObject([{ message }, { message }]);
    expect(entries.filter(({ event }) => event === 'leaseLost')).toMatchObject([
      { level: 'error', cause, message, locks: ['x'], count: 1, token: String(lease.token) },
    ]);
  });

  const outage = ({ faults }) => Object.assign(faults, { unreachable: true });
  const shortPause = (all) => pauseFor(all, 2400).then(() => all.world.advance(0));
  const slowRenewal = ({ world, faults }) => {
    faults.failNext('keepAlive', { delayMs: 11_000 });
    return world.advance(3400);
  };
  it.each([
    ['processPaused', 'the machine sleeps', [({ clock }) => clock.sleep(12_000)]],
    ['processPaused', 'a renewal fails during a pause', [slowRenewal, (all) => pauseFor(all, 12_000)]],
    ['processPaused', 'short pauses add up', [outage, shortPause, shortPause, shortPause]],
    ['storeSilent', 'an outage has one short pause', [outage, shortPause]],
    [
      'storeSilent',
      'an outage follows harmless pauses',
      [shortPause, shortPause, shortPause, shortPause, outage],
    ],
    ['storeSilent', 'an outage has a small jump of the clock', [outage, ({ clock }) => clock.jumpWall(500)]],
  ])('C7: names %s as the cause if %s', async (cause, _, steps) => {
    const all = setup();
    await all.pawl.acquire('x');
    for (const step of steps) await step(all);
    await all.world.advance(11_000);
    expect(all.entries.filter(({ event }) => event === 'leaseLost')).toMatchObject([{ cause }]);
  });

  function onOwnEngine() {
    const [world, entries] = [new World(), []];
    const clock = world.time.clock();
    const engine = memoryEngine({ clock });
    const pawl = open(engine, { clock, log: (entry) => entries.push(entry) }, () => engine.close());
    onTestFinished(() => world.settle(pawl.close()));
    return { world, entries, clock, engine, pawl };
  }

  /** Makes a call that fails after a pause of the process, as one does whose timeout has run out in the meantime. */
  const failAfterPause = async (all) => {
    const { world, pawl, clock, engine } = all;
    const read = vi.spyOn(engine, 'read').mockImplementation(async () => {
      await sleep(clock, 5000);
      throw new EngineUnavailableError('no response within 5000 ms', 'definite');
    });
    const call = pawl.inspect('x').catch(() => {});
    await world.advance(1);
    await pauseFor(all, 12_000);
    await world.settle(call);
    read.mockRestore();
  };

  it("C7: doesn't log a pause of the process as an outage of the store", async () => {
    const all = onOwnEngine();
    for (const _ of [1, 2]) {
      await failAfterPause(all);
      await all.world.settle(all.pawl.inspect('x'));
    }
    expect(all.entries).toEqual([]);
  });

  it('C7: logs an outage even if the process keeps pausing during it', async () => {
    const all = onOwnEngine();
    for (const _ of [1, 2]) await failAfterPause(all);
    expect(all.entries).toMatchObject([{ event: 'storeUnavailable' }]);
  });

  it("C7: escapes control characters of a lock's name in messages, but not in fields", async () => {
    const { world, pawl, other, entries } = setup();
    const name = 'a\r\nINFO \x1b[2J';
    const message = expect.stringContaining('"a\\u{d}\\u{a}INFO \\u{1b}[2J"');
    const lease = await world.settle(pawl.acquire(name, { maxHoldMs: 1000 }));
    for (const waitMs of [0, 50])
      expect(await world.failure(other.acquire(name, { waitMs }))).toMatchObject({ message, lock: name });
    await world.advance(5000);
    expect(lease.signal.reason).toMatchObject({ message, lock: name });
    expect(entries).toMatchObject([{ event: 'leaseLost', message, locks: [name] }]);
  });

  it('C7: combines repeated failures into one entry with a count', async () => {
    const { world, pawl, entries } = setup();
    for (let i = 0; i < 100; i += 1) await world.settle(pawl.acquire(`x${i}`, { maxHoldMs: 50 }));
    await world.advance(30_000);
    expect(entries.map(({ count }) => count)).toEqual([1, 1, 1, 97]);
  });

  it('C6: receives each warning once, even if the log function fails', async () => {
    expectWarning('PAWL_OF_A_FENCE', 'A warning of a test.');
    const world = new World();
    const codes = [];
    const { pawl } = world.process({
      log: ({ code }) => codes.push(code) && Promise.reject(new Error('mine')),
    });
    for (const _ of [1, 2]) {
      await world.settle(pawl.withLock('x', () => {}));
      warnOnce('PAWL_OF_A_FENCE', 'A warning of a test.');
    }
    expect(codes).toEqual(['PAWL_OF_A_FENCE']);
    expect(() => world.process({ log: console })).toThrow(expect.objectContaining({ parameter: 'log' }));
  });
});

it.skipIf(!existsSync('/dev/full'))(
  "the default log doesn't end the process if standard error is full",
  () => {
    const program = `import { connect } from 'pawl';
    import { memoryEngine } from 'pawl/engines/memory';
    const pawl = await connect(memoryEngine());
    for (const name of ['a', 'b', 'c']) {
      await pawl.withLock(name, { maxHoldMs: 20 }, () => new Promise(() => {})).catch(() => {});
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    await pawl.close();`;
    const args = ['--conditions=pawl-source', '--input-type=module', '-e', program];
    const stderr = openSync('/dev/full', 'w');
    onTestFinished(() => closeSync(stderr));
    expect(spawnSync(process.execPath, args, { stdio: ['ignore', 'ignore', stderr] }).status).toBe(0);
  },
);
