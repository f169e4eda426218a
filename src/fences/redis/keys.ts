import type { RedisHandle } from '../../adapters/redis.ts';

/** The keys that may hold the highest token of a resource. */
export interface Sources {
  readonly key: string;
  /** Exists since the fence's first use. */
  readonly layout: string;
  /** Has the lowest token that `forget` still allows. It counts for resources without a key of their own. */
  readonly floor: string;
  /** The key of the release 4c317ed, if it differs. If it exists, it rises too, so that processes of that release see new tokens. */
  readonly renamed: string | undefined;
  /**
   * The same keys without the client's `keyPrefix`, where the releases put them through some drivers. They do not count if
   * `layout` exists: then they belong to a client without a prefix. If they are `shared` with processes of a release that use this
   * driver, the fence always checks them, and raises `key` if it exists or `creates` is set. Otherwise they
   * count until the resource has its own key.
   */
  readonly unprefixed?: Sources & {
    readonly shared: boolean;
    readonly creates: boolean;
  };
}

/**
 * Two different pairs of prefix and resource never get the same key. A prefix contains no `|` and no `{`, so the first of these
 * characters in a key ends the prefix.
 */
export function keyOf(prefix: string, resource: string): string {
  return hasHashTag(resource) ? `${prefix}|${resource}` : `${prefix}:{${resource}}`;
}

export function isTokenKey(prefix: string, key: string): boolean {
  return key.startsWith(`${prefix}|`) || key.startsWith(`${prefix}:{`);
}

export function layoutKey(prefix: string): string {
  return `${prefix}:layout`;
}

export function sourcesOf(redis: RedisHandle, prefix: string, resource: string, creates: boolean): Sources {
  const under = (start: string): Sources => ({
    key: keyOf(start, resource),
    layout: layoutKey(start),
    floor: start,
    renamed: hasHashTag(resource) ? `${start}-of:${resource}` : undefined,
  });
  if (redis.keyPrefix === '') return under(prefix);
  const unprefixed = { ...under(prefix), shared: redis.droppedKeyPrefix, creates };
  return { ...under(redis.keyPrefix + prefix), unprefixed };
}

function hasHashTag(resource: string): boolean {
  return /\{[^}]+\}/.test(resource);
}
