/* Caches have a maximum size. A full cache drops its oldest entries. */

/** A set or a map. It lists its oldest key first. */
interface Cache {
  readonly size: number;
  keys(): Iterable<string>;
  delete(key: string): unknown;
}

/** Deletes the oldest entries until the cache has at most `maxSize` entries. */
export function dropOldest(cache: Cache, maxSize: number): void {
  while (cache.size > maxSize) {
    const [oldest = ''] = cache.keys();
    cache.delete(oldest);
  }
}

/** Stores a value as the newest entry of a cache that has at most `maxSize` entries. */
export function remember<V>(
  cache: Cache & { set(key: string, value: V): unknown },
  key: string,
  value: V,
  maxSize: number,
): void {
  cache.delete(key);
  cache.set(key, value);
  dropOldest(cache, maxSize);
}

/** Makes a function that prepares a store only once. All calls share one attempt. After a failure, the next call tries again. */
export function preparingOnce(prepare: () => Promise<void>): () => Promise<void> {
  let prepared: Promise<void> | undefined;
  return () => {
    prepared ??= prepare().catch((error) => {
      prepared = undefined;
      throw error;
    });
    return prepared;
  };
}

/** Makes a function whose concurrent calls share one attempt. A call after that attempt has ended starts another. */
export function sharingAttempts(attempt: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | undefined;
  return () => {
    running ??= attempt().finally(() => {
      running = undefined;
    });
    return running;
  };
}
