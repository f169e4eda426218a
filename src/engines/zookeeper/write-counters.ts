import { remember } from '../../collections/caches.ts';
import type { Version } from '../engine.ts';

/** The maximum number of keys in the cache for each write counter. */
const MAX_KEYS_PER_COUNTER = 64;

interface CachedCounter {
  dataVersion: number;
  /** The versions that the keys have while the counter's data version is `dataVersion`. `null` if a key does not exist. */
  readonly keys: Map<string, Version | null>;
}

/**
 * Caches the write counters, and the versions of keys.
 *
 * A write must fail if somebody has changed one of its keys. ZooKeeper can check this only with the data version of a node. But
 * this number starts again at 0 if a node is deleted and created again. So it does not show all changes.
 *
 * Therefore Pawl has write counters: nodes that are never deleted. Each key belongs to one counter, and each write of the key
 * also changes the counter. If the counter has not changed, the key has not changed either.
 *
 * Many keys share a counter. If the counter has changed, perhaps only another key was written. So Pawl reads the key again.
 */
export class WriteCounters {
  readonly #cache = new Map<number, CachedCounter>();

  clear(): void {
    this.#cache.clear();
  }

  /** The counter's data version, or `undefined` if it is not in the cache. */
  dataVersion(counter: number): number | undefined {
    return this.#cache.get(counter)?.dataVersion;
  }

  /** The version of a key. `null` if the key does not exist, `undefined` if the key is not in the cache. */
  version(counter: number, key: string): Version | null | undefined {
    return this.#cache.get(counter)?.keys.get(key);
  }

  /** Adds the version of a key to the cache. The version and `dataVersion` must be from the same snapshot. */
  learn(counter: number, dataVersion: number, key: string, version: Version | null): void {
    const cached = this.#advanceTo(counter, dataVersion, false);
    if (cached !== undefined) remember(cached.keys, key, version, MAX_KEYS_PER_COUNTER);
  }

  /** Updates the cache after a write of this engine, which has changed the counter to `dataVersion`. */
  changed(counter: number, dataVersion: number, changes: ReadonlyMap<string, Version | null>): void {
    const cached = this.#advanceTo(counter, dataVersion, true);
    if (cached !== undefined)
      for (const [key, version] of changes) remember(cached.keys, key, version, MAX_KEYS_PER_COUNTER);
  }

  /**
   * Prepares the cache for a data version of the counter.
   *
   * @returns `undefined` if the cache already has newer data.
   *
   * @param ownWrite whether this engine made the last change. If so, it knows which keys have changed, and the other keys stay in
   * the cache.
   */
  #advanceTo(counter: number, dataVersion: number, ownWrite: boolean): CachedCounter | undefined {
    const cached = this.#cache.get(counter);
    // A data version has 32 bits. After the highest number comes the lowest one.
    const ahead = cached === undefined ? undefined : (dataVersion - cached.dataVersion) | 0;
    if (cached !== undefined && ahead !== undefined) {
      if (ahead < 0) return undefined;
      if (ahead === 0) return cached;
      if (ahead === 1 && ownWrite) {
        cached.dataVersion = dataVersion;
        return cached;
      }
    }
    const fresh = { dataVersion, keys: new Map<string, Version | null>() };
    this.#cache.set(counter, fresh);
    return fresh;
  }
}
