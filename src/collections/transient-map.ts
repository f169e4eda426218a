/** The map is replaced only after this many insertions or more. Replacing it more often costs more than it saves. */
const MIN_INSERTIONS = 32;
/** A map with more entries than this is not replaced, since copying its entries takes longer than it saves. */
const MAX_ENTRIES = 1000;

/**
 * A map for entries that do not stay long, such as open requests. It makes garbage collection faster.
 *
 * V8 keeps the entries of a `Map` in a table, and replaces the table after a number of insertions. The old table keeps a
 * reference to the new one. V8 moves objects that live long to a separate memory. If an old table is moved there, all later
 * tables and their entries stay in memory too. Only a full garbage collection frees them. On a busy server, this is nearly all
 * memory that the server allocates.
 *
 * This class replaces the whole `Map` instead, so no old table refers to a new one. If `test/collections/transient-map.test.ts`
 * ever passes with a plain `Map`, remove it.
 *
 * If the map changes during a loop over it, the loop may miss new entries, and may still see deleted ones.
 */
export class TransientMap<K, V> {
  #map = new Map<K, V>();
  /** The number of insertions since `#map` was created. */
  #insertions = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  set(key: K, value: V): this {
    if (this.#insertions >= MIN_INSERTIONS && this.#insertions >= 2 * this.#map.size) this.#replace();
    this.#insertions += 1;
    this.#map.set(key, value);
    return this;
  }

  /** Deletes an entry. @returns whether the key was in the map. */
  delete(key: K): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map = new Map();
    this.#insertions = 0;
  }

  keys(): MapIterator<K> {
    return this.#map.keys();
  }

  values(): MapIterator<V> {
    return this.#map.values();
  }

  #replace(): void {
    if (this.#map.size > MAX_ENTRIES) return;
    this.#map = new Map(this.#map);
    this.#insertions = this.#map.size;
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.#map[Symbol.iterator]();
  }
}
