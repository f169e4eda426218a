import {
  groupOfLock,
  groupOfShard,
  INSTANCE_LABEL,
  instancesOf,
  RESTING_LABEL,
  shareOf,
} from '../../core/groups.ts';
import type { Survey } from '../../node/survey.ts';
import type { GroupRow } from './responses.ts';

/** Finds the groups of `spread` among the locks of a store. Those that have a shard without an owner come first. */
export function groupsOf({ locks, complete }: Pick<Survey, 'locks' | 'complete'>): GroupRow[] {
  /** For each group, how many shards each instance works on. */
  const held = new Map<string, Map<string, number>>();
  for (const { name, holders } of locks) {
    const id = holders.find(({ lockDelay, owner }) => !lockDelay && owner[RESTING_LABEL] === undefined)
      ?.owner[INSTANCE_LABEL];
    const group = groupOfShard(name);
    if (id === undefined || group === undefined) continue;
    const counts = held.getOrInsertComputed(group, () => new Map());
    counts.set(id, (counts.get(id) ?? 0) + 1);
  }
  const groups = locks.flatMap((lock): GroupRow[] => {
    const name = groupOfLock(lock.name);
    const members = name === undefined ? [] : instancesOf(lock.holders);
    if (name === undefined || members.length === 0) return [];
    const counts = held.get(name) ?? new Map<string, number>();
    const shards = Math.max(...members.map(({ count }) => count));
    const owned = [...counts.values()].reduce((sum, count) => sum + count, 0);
    const replicas = members.map(({ id, owner, count }, place) => ({
      id,
      owner,
      held: counts.get(id) ?? 0,
      share: shareOf(place, members.length, count),
    }));
    const listsDiffer = members.some(({ digest }) => digest !== members[0]?.digest);
    return [{ name, shards, unowned: complete ? Math.max(0, shards - owned) : null, listsDiffer, replicas }];
  });
  return groups.sort((a, b) => (b.unowned ?? 0) - (a.unowned ?? 0));
}
