/** The ways in which a lock changes hands without an ordinary release. */
import { EVERYWHERE } from '../setups.ts';
import type { User } from '../user.ts';
import type { Scenarios } from './scenario.ts';

export const TAKEOVERS: Scenarios = {
  /** An operator force-releases A's lock while B is waiting. */
  'force-release': {
    setups: EVERYWHERE,
    reaches: 'A gets PAWL_LEASE_LOST',
    create(world) {
      world.user('A', {}, (a) => a.withLock('x', { workMs: 1000 }));
      world.user('B', { startMs: 100 }, (b) => b.withLock('x', { workMs: 1000 }));
      world.user('Operator', { startMs: 200 }, async ({ pawl }) => {
        const [holder] = (await pawl.inspect('x')).holders;
        if (holder !== undefined) await pawl.breakLock('x', { token: holder.token, reason: 'stuck' });
      });
    },
  },

  /** B asks A to finish, and takes the lock by force when A doesn't. */
  preemption: {
    setups: EVERYWHERE,
    reaches: 'A gets PAWL_LEASE_LOST',
    create(world) {
      world.user('A', {}, (a) => a.withLock('x', { workMs: 1000 }));
      world.user('B', { startMs: 100 }, (b) =>
        b.withLock('x', { workMs: 500, preemptAfterMs: 50, waitMs: 2000 }),
      );
    },
  },

  /** B and C get the same exported lease, as from a queue that delivers at least once. */
  'exported lease': {
    setups: EVERYWHERE,
    reaches: 'B has x',
    create(world) {
      let exported: string | undefined;
      // If the export is slow, nobody resumes it.
      world.mayAbandonSession = true;
      const resume = (user: User) =>
        user.call(async () => {
          if (exported === undefined) return;
          const lease = await user.pawl.resume(exported);
          await user.work(lease, 500);
          await lease.release();
        });
      world.user('A', {}, (a) =>
        a.call(async () => {
          const lease = await a.pawl.acquire('x');
          await a.work(lease, 100);
          world.checks.exportedAtMs.set(a.process, world.scheduler.nowMs);
          // An export can fail before it has touched the lease.
          exported = await lease.export().catch(() => lease.release().then(() => undefined));
        }),
      );
      world.user('B', { startMs: 500 }, resume);
      world.user('C', { startMs: 700, isReliable: true }, async (c) => {
        await resume(c);
        await c.withLock('x', { workMs: 300 });
      });
    },
  },
};
