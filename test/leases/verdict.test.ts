import { describe, expect, it } from 'vitest';
import { verdict } from '../../src/leases/holds/verdict.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const DEMANDS = ['alone', 'fenced', 'whole', 'term'];
const TABLE = {
  returned: {
    held: ['value', 'value', 'value', 'value'],
    atRisk: ['value', 'value', 'loss', 'again'],
    lost: ['loss', 'value', 'loss', 'again'],
    closed: ['loss', 'value', 'loss', 'value'],
    cutOff: ['loss', 'loss', 'loss', 'loss'],
  },
  threw: {
    held: ['error', 'error', 'error', 'error'],
    atRisk: ['error', 'error', 'error', 'again'],
    lost: ['error', 'error', 'error', 'again'],
    closed: ['error', 'error', 'error', 'error'],
    cutOff: ['loss', 'loss', 'loss', 'loss'],
  },
};
const CELLS = Object.entries(TABLE).flatMap(([work, rows]) =>
  Object.entries(rows).flatMap(([standing, row]) =>
    row.map((gives, i) => ({ work, standing, demand: DEMANDS[i], gives })),
  ),
);

const ttlMs = 600;
/** `fenced: true` only counts for a callback that uses a fence or its token. */
const withToken = (work) => (lease) => work(lease.token);
/** The public calls that use each `demand` argument of `verdict`. */
const CALLS = {
  alone: {
    withLock: (pawl, more, work) => pawl.withLock('x', { ttlMs, ...more }, work),
    withPermit: (pawl, more, work) => pawl.semaphore('x', 2).withPermit({ ttlMs, ...more }, work),
    oncePer: async (pawl, more, work) =>
      (await pawl.oncePer('x', { exactly: 1 }, work, { ttlMs, ...more })).value,
  },
  fenced: {
    withLock: (pawl, more, work) => pawl.withLock('x', { ttlMs, fenced: true, ...more }, withToken(work)),
    oncePer: async (pawl, more, work) =>
      (
        await pawl.oncePer('x', { exactly: 1 }, withToken(work), {
          ttlMs,
          fenced: true,
          takeOver: true,
          ...more,
        })
      ).value,
  },
  whole: {
    oncePer: async (pawl, more, work) =>
      (await pawl.oncePer('x', { exactly: 1 }, work, { ttlMs, takeOver: true, ...more })).value,
  },
  term: { elect: (pawl, more, work) => pawl.elect('x', { ttlMs, ...more }, work) },
};

async function outage({ faults, clock }, ms) {
  faults.unreachable = true;
  await sleep(clock, ms);
  faults.unreachable = false;
}

/** What a callback does to bring its lease into each state. */
const REACH = {
  held: async () => {},
  atRisk: (process) => outage(process, 400),
  lost: (process) => outage(process, 1000),
  closed: ({ pawl }) => pawl.close(),
  cutOff: ({ clock }) => sleep(clock, 200),
};

describe('the result of a call, given how its callback and its lease ended', () => {
  it.each(CELLS)(
    'callback $work, lease $standing, requirement $demand: gives $gives',
    ({ work, standing, demand, gives }) => {
      const isDone = work === 'returned' && standing === 'held';
      expect(verdict(work, standing, demand)).toEqual({ gives, isDone });
    },
  );

  const uses = CELLS.flatMap((cell) => Object.keys(CALLS[cell.demand]).map((call) => ({ ...cell, call })));
  it.each(uses)(
    'C6: $call (requirement $demand) with callback $work and lease $standing gives $gives',
    async (use) => {
      const world = new World();
      const process = world.process();
      let runs = 0;
      const work = async () => {
        runs += 1;
        if (runs > 1) return 'again';
        await REACH[use.standing](process);
        if (use.work === 'threw') throw new Error('error');
        return 'value';
      };
      const more = use.standing === 'cutOff' ? { maxHoldMs: 100 } : {};
      const ended = CALLS[use.demand]
        [use.call](process.pawl, more, work)
        .catch((error) => (error.code === 'PAWL_LEASE_LOST' ? 'loss' : error.message));
      expect(await world.settle(ended)).toBe(use.gives);
    },
  );

  it.each([false, true])('J1: a job whose signal aborted is run again (fenced: %s)', async (fenced) => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const settings = { ttlMs, takeOver: true, fenced };
    const first = a.pawl.oncePer('x', { exactly: 1 }, () => REACH.atRisk(a), settings).catch(() => {});
    await world.advance(10);
    const second = b.pawl.oncePer(
      'x',
      { exactly: 1 },
      async () => (await b.pawl.inspect('x')).job.lastRun,
      settings,
    );
    expect(await world.settle(second)).toMatchObject({
      ran: true,
      value: { outcome: 'failed', error: expect.stringContaining('at risk') },
    });
    await world.settle(first);
  });

  it.each(uses.filter(({ work, standing }) => work === 'returned' && standing === 'held'))(
    'an outage after the callback does not change the result of $call ($demand)',
    async ({ demand, call }) => {
      const world = new World();
      const { pawl, faults } = world.process();
      const work = () => {
        faults.unreachable = true;
        return 'value';
      };
      expect(await world.settle(CALLS[demand][call](pawl, {}, work))).toBe('value');
    },
  );
});

describe('one request id in two calls', () => {
  it.each(['exclusive', 'shared'])(
    'S2: rejects the second withLock while the first is running (%s)',
    async (mode) => {
      const world = new World();
      const { pawl, clock } = world.process();
      const settings = { requestId: 'message', mode };
      const first = pawl.withLock('x', settings, (lease) => sleep(clock, 100).then(() => lease.held));
      await world.advance(10);
      const second = await world.failure(pawl.withLock('x', settings, () => expect.unreachable()));
      expect(second).toMatchObject({ code: 'PAWL_INVALID_ARGUMENT', parameter: 'requestId' });
      expect(await world.settle(first)).toBe(true);
    },
  );

  it('C1: gives a lease to only one of several retries during a cancel, and that lease expires with the session', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    const holder = await world.settle(pawl.acquire('x'));
    const stop = new AbortController();
    pawl.acquire('x', { requestId: 'id', signal: stop.signal }).catch(() => {});
    await world.advance(10);
    stop.abort();
    const repeats = Promise.allSettled([1, 2, 3].map(() => pawl.acquire('x', { requestId: 'id' })));
    await world.settle(holder.release());
    const leases = (await world.settle(repeats)).flatMap(({ value }) => value ?? []);
    faults.unreachable = true;
    await world.advance(11_000);
    expect(leases.map(({ state }) => state)).toEqual(['lost']);
  });
});
