/** A call that has joined behind 16 waiters may use a grant that the store makes while its wait is ending (L5). */
import { EVERYWHERE } from '../setups.ts';
import type { World } from '../world.ts';
import type { Scenario, Scenarios } from './scenario.ts';

/** H holds the lock for `holdMs`. Crowd queues 16 calls at 10 ms that soon give up, and C queues at 300 ms. */
function addOthers(world: World, holdMs: number): void {
  world.user('H', {}, (h) => h.withLock('x', { workMs: holdMs }));
  world.user('Crowd', { startMs: 10, isReliable: true }, (crowd) => {
    const wait = () => crowd.pawl.withLock('x', { signal: crowd.abortAfter(200) }, () => {});
    return Promise.allSettled(Array.from({ length: 16 }, wait));
  });
  world.user('C', { startMs: 300, isReliable: true }, (c) => c.withLock('x', { workMs: 300 }));
}

/**
 * A queues at 100 ms, between Crowd and C.
 *
 * @param options those of A's call, whose wait is over at 1,000 ms by default
 */
function longQueue({ holdMs, names = 'x', ...options }): Scenario['create'] {
  return (world) => {
    const { scheduler } = world;
    // Faults before A's call would only keep the queue from forming.
    scheduler.isInjecting = false;
    world.user('A', { startMs: 100 }, (a) => {
      scheduler.isInjecting = true;
      const { waitMs = 900 } = options;
      void a.sleep(waitMs).then(() => scheduler.note("A's wait is over"));
      let isFarBack = false;
      a.pawl.on('queued', ({ ahead }) => (isFarBack = ahead >= 16));
      a.pawl.on('acquired', () => isFarBack && scheduler.nowMs >= 100 + waitMs && a.note('has a late grant'));
      return a.withLock(names, { workMs: 1000, ...options, waitMs });
    });
    addOthers(world, holdMs);
  };
}

export const LONG_QUEUES: Scenarios = {
  /** H releases the lock just before A's wait is over. */
  'late grant': {
    setups: EVERYWHERE,
    reaches: 'A has a late grant',
    given: ({ node }) => `lose the store's first granted notification to ${node}`,
    create: longQueue({ holdMs: 990 }),
  },

  'late grant of a list': {
    setups: EVERYWHERE,
    reaches: 'A has a late grant',
    given: ({ node }) => `hold the store's first claim notification to ${node} until A's wait is over`,
    create: longQueue({ holdMs: 990, names: ['x', 'y'] }),
  },

  /** H releases the lock just after A's wait is over. */
  'late cancel': {
    setups: EVERYWHERE,
    reaches: 'A gets PAWL_ACQUIRE_TIMEOUT',
    create: longQueue({ holdMs: 1010 }),
  },

  'late cancel and retry': {
    setups: EVERYWHERE,
    reaches: 'A gets PAWL_ACQUIRE_TIMEOUT',
    create: longQueue({ holdMs: 1010, requestId: 'r', tries: 3 }),
  },

  /** A renews its session just after its wait is over. If it finds its place gone, it asks for the lock again. */
  'late cancel and renewal': {
    setups: ['no server'],
    reaches: 'A gets PAWL_ACQUIRE_TIMEOUT',
    create: longQueue({ holdMs: 3000, waitMs: 1990 }),
  },

  /**
   * A's first call, for the lock y, is aborted if its grant is slow. A then reuses the request ID for x, and is busy with a third
   * lock when that wait ends. The late message about y can make it ask for x again.
   */
  'late cancel and stale grant': {
    setups: ['no server'],
    reaches: 'A gets PAWL_ACQUIRE_TIMEOUT',
    given: () => "hold the store's first granted notification to A for 20 seconds",
    create(world) {
      world.user('A', { startMs: 10 }, async (a) => {
        await a.withLock('y', { workMs: 10, requestId: 'r', signal: a.abortAfter(90) });
        await Promise.all([
          a.withLock('x', { workMs: 300, requestId: 'r', waitMs: 900 }),
          a.sleep(890).then(() => a.withLock('z', { workMs: 2000 })),
          a.sleep(901).then(() => a.note('is in its grace period')),
        ]);
      });
      world.user('B', { isReliable: true }, (b) => b.withLock('y', { workMs: 50 }));
      addOthers(world, 3000);
    },
  },
};
