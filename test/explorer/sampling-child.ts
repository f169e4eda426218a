/** Asks for samples with five faults in a scenario that has room for none, and in one that has room for two. Both must end. */
import assert from 'node:assert/strict';
import { Chance } from '../simulation/chance.ts';
import { sample } from './search.ts';
import type { World } from './world.ts';

for (const isReliable of [true, false]) {
  const create = (world: World) => {
    const database = world.service('the database');
    world.actor('A', { isReliable }, (a) => a.read(database, 'read', () => {}).catch(() => {}));
  };
  const target = { name: 'one read', setup: 'no server', scenario: { create } };
  let visits = 0;
  for await (const _ of sample(target, 5, new Chance(1))) {
    visits += 1;
    assert.ok(visits < 2000, 'The sampling never ends.');
  }
}
