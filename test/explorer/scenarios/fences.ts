/** A fence keeps a holder that has lost its lock from undoing the update of the next one (S7, S8). */
import { Fence } from '../../../src/fences/index.ts';
import { isConnectionReset } from '../network/calls.ts';
import type { User } from '../user.ts';
import type { Scenarios } from './scenario.ts';

export const FENCES: Scenarios = {
  /** A and B each add one to a counter. They ignore their signals, so only the fence protects it. */
  'fenced update': {
    setups: ['no server', 'one server', 'an old client and no server'],
    reaches: 'A gets PAWL_STALE_TOKEN',
    given: () =>
      "suspend the machine of A just before the database's first read response to A, for 20 seconds",
    create(world) {
      const database = world.service('the database');
      const fence = new Fence('x');
      let counter = 0;
      const increment = async (user: User, token: bigint) => {
        await user.write(database, 'raise', () => fence.raise(token));
        const seen = await user.read(database, 'read', () => counter);
        await user.sleep(500);
        const update = () => {
          if (counter !== seen)
            world.checks.fail(`S7: ${user.name} overwrites an update that it hasn't read`);
          counter = seen + 1;
        };
        await user.write(database, 'write', () => fence.write(token, update));
      };
      const program = (user: User) =>
        user.call((owner) =>
          user.pawl.withLock('x', { owner, fenced: true }, (lease) =>
            user
              .use(lease, () => increment(user, lease.token))
              .catch((error) => isConnectionReset(error) || Promise.reject(error)),
          ),
        );
      world.user('A', {}, program);
      world.user('B', { startMs: 100 }, program);
    },
  },
};
