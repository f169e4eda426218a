import type { Entry } from '../engine.ts';
import type { Bounds } from '../key-ranges.ts';

/** The arguments of the SQL function `read`. */
export function readArguments(keys: readonly string[], bounds: readonly Bounds[]): unknown[] {
  return [
    keys.map((key) => Buffer.from(key)),
    bounds.map(({ lower }) => lower),
    bounds.map(({ upper }) => upper),
    bounds.map(({ limit }) => limit),
  ];
}

/** A row of the SQL function `read`. */
export interface EntryRow {
  /** 0 if the entry was requested by its key. Otherwise the number of the requested range, counted from 1. */
  readonly part: string;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: string;
}

/** Groups the entries by {@link EntryRow.part}. Each group is ordered by key. */
export function entriesByPart(rows: readonly EntryRow[]): ReadonlyMap<number, readonly Entry[]> {
  const sorted = rows.toSorted((a, b) => Buffer.compare(a.key, b.key));
  const parts = new Map<number, Entry[]>();
  for (const { part, key, value, version } of sorted) {
    const entries = parts.getOrInsertComputed(Number(part), () => []);
    entries.push({ key: key.toString(), value: value.toString(), version: BigInt(version) });
  }
  return parts;
}
