import { LAYOUTS, type Layout, layoutsSince } from '../layouts.ts';
import type { Release } from '../release.ts';
import type { Kind, Store } from '../stores.ts';
import { KINDS } from '../test-stores.ts';
import * as fences from './fences.ts';
import * as guards from './guards.ts';
import * as locks from './locks.ts';
import * as redis from './redis.ts';
import { schedulesAndInputs } from './schedules-and-inputs.ts';

interface Recipe {
  /**
   * Stores something with a release. What it returns is saved too, as the facts that tests compare with.
   *
   * @param releaseOf gives another release, for data that two of them have written
   */
  write(release: Release, store: Store, releaseOf: (layout: Layout) => Release): Promise<unknown>;
  /** The layouts to save for each kind of store. A recipe under `none` needs no store, and only returns facts. */
  readonly in: Partial<Record<Kind | 'none', readonly Layout[]>>;
}

const FIRST: Layout[] = ['4c317ed'];
const LATER = layoutsSince('811f433');
const inMysql = (layouts: Layout[]) => ({ mysql: layouts, mariadb: layouts });

/** Each recipe has a folder of the same name in `test/releases/saved`. */
export const RECIPES: Record<string, Recipe> = {
  everything: {
    write: locks.everything,
    in: {
      ...{ sqlite: LAYOUTS, postgres: LAYOUTS, redis: LAYOUTS, etcd: LAYOUTS, zookeeper: LAYOUTS },
      ...{ mongodb: LATER, ...inMysql(LATER) },
    },
  },
  'schedules-and-inputs': {
    write: schedulesAndInputs,
    in: Object.fromEntries(KINDS.map((kind) => [kind, layoutsSince('0.10.0')])),
  },
  empty: { write: locks.empty, in: { postgres: ['e9f8702', '811f433'] } },
  entries: {
    write: locks.entries,
    in: { postgres: ['4c317ed', '811f433', '0.9.2'], redis: FIRST, ...inMysql(['811f433', '0.2.0']) },
  },
  records: { write: locks.records, in: { none: FIRST } },
  'tick-in-microseconds': { write: locks.tickInMicroseconds, in: { sqlite: ['e9f8702'] } },
  'half-upgraded': { write: locks.halfUpgraded, in: { sqlite: FIRST } },
  'slashed-prefix': { write: locks.slashedPrefix, in: { etcd: FIRST } },
  'both-prefixes': { write: locks.bothPrefixes, in: { etcd: FIRST } },
  undeletable: { write: locks.undeletable, in: { zookeeper: FIRST } },

  'redis-tokens': { write: redis.tokens, in: { redis: LAYOUTS } },
  'key-prefix': { write: redis.keyPrefix, in: { redis: ['e9f8702'] } },
  'ignored-key-prefix': { write: redis.ignoredKeyPrefix, in: { redis: ['e9f8702'] } },

  fence: { write: fences.fence, in: { postgres: LAYOUTS, mongodb: ['0.2.0'], mariadb: ['e9f8702'] } },
  'file-fence': { write: fences.file, in: { none: LAYOUTS } },
  's3-fence': { write: fences.s3, in: { none: LAYOUTS } },
  once: {
    write: fences.once,
    in: {
      postgres: ['811f433', '0.9.10'],
      mariadb: ['811f433', '0.9.10'],
      sqlite: ['811f433'],
      mongodb: ['811f433'],
    },
  },
  'moved-once': { write: fences.movedOnce, in: { postgres: ['0.2.0'] } },

  guards: {
    write: guards.guards,
    in: { sqlite: LAYOUTS, postgres: LAYOUTS, ...inMysql(layoutsSince('0.2.0')) },
  },
  'first-guards': { write: guards.firstGuards, in: { sqlite: ['4c317ed', 'e9f8702'] } },
  'replaced-guard': { write: guards.replacedGuard, in: inMysql(['0.2.0']) },
  'high-not-precedence': { write: guards.highNotPrecedence, in: inMysql(['0.3.0']) },
  'recreated-fence': { write: guards.recreatedFence, in: { postgres: ['0.2.0', '0.3.0'] } },
};

export function casesOf(recipe: string): { layout: Layout; kind?: Kind }[] {
  return Object.entries(RECIPES[recipe].in).flatMap(([kind, layouts]) =>
    layouts.map((layout) => ({ layout, kind: kind === 'none' ? undefined : (kind as Kind) })),
  );
}
