/** A lock-delay has a session of its own, so an acquire with one takes an additional write, and so does each renewal. */
import { EVERYWHERE } from '../setups.ts';
import type { Scenarios } from './scenario.ts';

/** Longer than the time between two renewals. A shorter delay could be missing, and a renewal that A hasn't heard of would hide that. */
const LOCK_DELAY_MS = 6000;

export const LOCK_DELAYS: Scenarios = {
  /** A works across two renewals while B waits. If A loses the lock, B may only get it after the lock-delay. */
  'lock-delay': {
    setups: ['no server', 'one server'],
    reaches: 'B has waited for the lock-delay',
    given: ({ peer }) => `pause A just before ${peer}'s first keepAlive response to A, for 20 seconds`,
    create(world) {
      const { scheduler, checks } = world;
      /** Until when A has last known itself to hold the lock. It is `undefined` unless A has the lock or has lost it. */
      let deadlineMs: number | undefined;
      world.user('A', {}, (a) => {
        const work = async (lease) => {
          for (let round = 0; round < 17 && lease.held; round += 1) {
            deadlineMs = scheduler.nowMs + lease.remainingMs;
            await a.sleep(500);
          }
          if (lease.held) deadlineMs = undefined;
        };
        const call = (owner) =>
          a.pawl.withLock('x', { owner, lockDelayMs: LOCK_DELAY_MS }, (lease) =>
            a.use(lease, () => work(lease)),
          );
        return a.call(call, { lockDelayMs: LOCK_DELAY_MS });
      });
      world.user('B', { startMs: 100, isReliable: true }, (b) =>
        b.call((owner) =>
          b.pawl.withLock('x', { owner }, (lease) => {
            if (scheduler.nowMs >= deadlineMs + LOCK_DELAY_MS) b.note('has waited for the lock-delay');
            else if (deadlineMs !== undefined) checks.fail("L1: B gets the lock during A's lock-delay");
            return b.work(lease, 300);
          }),
        ),
      );
    },
  },

  /** A gives up behind B. Its cancel needs no session for the lock-delay, and so can overtake its acquire. */
  'lock-delay and abort': {
    setups: ['no server', 'one server'],
    reaches: 'A gets PAWL_ACQUIRE_ABORTED',
    create(world) {
      world.user('A', { startMs: 100 }, (a) =>
        a.withLock('x', { workMs: 300, lockDelayMs: LOCK_DELAY_MS, signal: a.abortAfter(200) }),
      );
      world.user('B', { isReliable: true }, (b) => b.withLock('x', { workMs: 3000 }));
    },
  },

  /** A overruns its `maxHoldMs`, and the lock passes on after its lock-delay. */
  'hold limit': {
    setups: EVERYWHERE,
    reaches: 'A gets PAWL_LEASE_LOST',
    create(world) {
      world.user('A', {}, (a) => a.withLock('x', { workMs: 2000, maxHoldMs: 500, lockDelayMs: 500 }));
      world.user('B', { startMs: 100 }, (b) => b.withLock('x', { workMs: 500 }));
    },
  },
};
