/* The caches of the engine have a maximum size. A full cache drops its oldest entries. */

/** Deletes the oldest entries until the cache has at most `most` entries. */
export function dropOldest(cache: Set<string> | Map<string, unknown>, most: number): void {
  for (const oldest of cache.keys()) {
    if (cache.size <= most) break;
    cache.delete(oldest);
  }
}

/** Stores a value as the newest entry of a cache that has at most `most` entries. */
export function remember<V>(cache: Map<string, V>, key: string, value: V, most: number): void {
  cache.delete(key);
  cache.set(key, value);
  dropOldest(cache, most);
}
