import { nameOfKey } from '../../src/core/names.ts';
import { decodeLock, type Holder } from '../../src/core/records.ts';
import type { MemoryStore } from '../../src/testing/index.ts';
import { Violation } from './timeline.ts';

/** The prefixes of the keys of all records for locks that are in use. */
const KINDS = ['lock/', 'wait/', 'req/'];

/** Checks the store after every step. Its records must never break a promise, whatever clients believe. */
export class StoreWatcher {
  readonly #store: MemoryStore;
  /** The highest token that a holder had, by lock and slot. Shared holders have one entry for all slots. */
  readonly #highest = new Map<string, bigint>();
  readonly #seen = new Set<string>();
  /** Grants that came back when the store lost writes, although there were newer grants. */
  readonly #restored = new Set<string>();

  constructor(store: MemoryStore) {
    this.#store = store;
  }

  /**
   * @returns all holders, each with the name of its lock.
   * @throws Violation
   */
  check(): (Holder & { readonly name: string })[] {
    const all = [];
    for (const { key, value, version } of this.#store.list('lock/', 1000)) {
      const name = nameOfKey(key);
      const { holders, permits } = decodeLock(key, value, version);
      const exclusive = holders.filter(({ mode }) => mode === 'exclusive');
      if (permits === null && exclusive.length > 0 && holders.length > 1) {
        throw new Violation(`S2: "${name}" has ${holders.length} holders, one of them exclusive`);
      }
      if (permits !== null && holders.length > permits) {
        throw new Violation(`S2: "${name}" has ${holders.length} holders of ${permits} permits`);
      }
      for (const { session, request, slot, token = 0n, mode } of holders) {
        const sequence = permits === null ? name : `${name} ${slot}`;
        // This text names a grant, not a holder. All shared holders have the same grant, and a transferred grant may keep its
        // token.
        const grant = `${sequence} ${token}`;
        const highest = this.#highest.get(sequence) ?? 0n;
        if (token < highest && !this.#restored.has(grant))
          throw new Violation(
            `S1: "${sequence}" granted ${token} after ${highest} (${mode}, ${session}/${request})`,
          );
        if (token > highest) this.#highest.set(sequence, token);
        this.#seen.add(grant);
      }
      for (const holder of holders) all.push({ ...holder, name });
    }
    return all;
  }

  /** Call this after the store has lost writes. Its grants may then have lower tokens than before, which is no broken promise. */
  noteRollback(): void {
    for (const { key, value, version } of this.#store.list('lock/', 1000)) {
      const { holders, permits } = decodeLock(key, value, version);
      const name = nameOfKey(key);
      for (const { slot, token } of holders)
        this.#restored.add(`${permits === null ? name : `${name} ${slot}`} ${token}`);
    }
  }

  /** Whether the store has no records of locks any more. */
  get isEmpty(): boolean {
    return KINDS.every((prefix) => this.#store.list(prefix, 1).length === 0);
  }

  /** The contents of the store, to find the cause of a failure. */
  describe(): string {
    const entries = KINDS.flatMap((prefix) => this.#store.list(prefix, 20));
    return entries.map(({ key, value, version }) => `  ${key} @${version} ${value}`).join('\n');
  }

  /** How many different grants the store has had. */
  get grants(): number {
    return this.#seen.size;
  }

  /** Whether this grant is in the store, and its session is alive. */
  holds(name: string, token: bigint, nowMs: number): boolean {
    for (const { key, value, version } of this.#store.list('lock/', 1000)) {
      if (nameOfKey(key) !== name) continue;
      const { holders } = decodeLock(key, value, version);
      return holders.some(
        (holder) => holder.token === token && !holder.lost && this.#store.isLive(holder.session, nowMs),
      );
    }
    return false;
  }
}
