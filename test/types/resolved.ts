import type { Redis } from 'ioredis';
import type { Lease, Pawl, TryResult } from 'pawl';
import { memoryOnceStore, once } from 'pawl/fences/once';
import type { Pool } from 'pg';
import type { Row, RowList, Sql } from 'postgres';
import { expectTypeOf } from 'vitest';

declare const pawl: Pawl;
declare const lease: Lease;
declare function a<T>(): T;
const batch = () => [1, 2].map(async (id) => id);

// An array of promises or lazy queries becomes the array of their values.
expectTypeOf(await pawl.withLock('x', batch)).toEqualTypeOf<number[]>();
expectTypeOf(await pawl.withLock('x', async () => [batch()])).toEqualTypeOf<number[][]>();
expectTypeOf(await pawl.withLock('x', () => [a<Promise<1>>(), 2] as const)).toEqualTypeOf<[1, 2]>();
expectTypeOf(await pawl.semaphore('x', 2).withPermit(batch)).toEqualTypeOf<number[]>();
expectTypeOf(await pawl.elect('x', batch)).toEqualTypeOf<number[]>();
expectTypeOf(await lease.transaction(a<Sql>(), (tx) => [tx`SELECT 1`])).toEqualTypeOf<RowList<Row[]>[]>();
expectTypeOf(await pawl.transaction('x', a<Pool>(), batch)).toEqualTypeOf<number[]>();
expectTypeOf(await once(memoryOnceStore(), 'k', batch, { onCrash: 'refuse' })).toEqualTypeOf<number[]>();
expectTypeOf(
  await pawl.singleFlight('x', { read: a<() => Promise<number[] | null>>(), compute: batch }),
).toEqualTypeOf<number[]>();
for (const result of [await pawl.tryWithLock('x', batch), await pawl.oncePer('x', 1, batch)])
  if (result.ran) expectTypeOf(result.value).toEqualTypeOf<number[]>();
await lease.transaction(a<Redis>(), (tx) => ['a'].map(async (key) => ['SET', key, `${await tx.get(key)}0`]));

// Everything else keeps its type.
type Json = string | Json[];
expectTypeOf(await pawl.withLock('x', a<() => RowList<Row[]>>())).toEqualTypeOf<RowList<Row[]>>();
expectTypeOf(await pawl.withLock('x', a<() => Json>())).toEqualTypeOf<Json>();
expectTypeOf(await pawl.withLock('x', () => ({ parts: batch() }))).toEqualTypeOf<{
  parts: Promise<number>[];
}>();
expectTypeOf(await pawl.withLock('x', () => JSON.parse(''))).toBeAny();

// Generic wrappers don't have to name a type of Pawl.
export const locked = <T>(work: () => Promise<T>): Promise<T> => pawl.withLock('x', work);
export const awaited = <T>(work: () => T): Promise<Awaited<T>> => pawl.withLock('x', work);
export const fenced = <T>(work: () => T | Promise<T>): Promise<T> => lease.transaction(a<Pool>(), work);
export const cached = <T>(read: () => Promise<T | null>, compute: () => Promise<T>): Promise<T> =>
  pawl.singleFlight('x', { read, compute });
export const cachedAs = <T>(read: () => Promise<T | null>, compute: () => Promise<T>): Promise<T> =>
  pawl.singleFlight<T>('x', { read, compute: async () => await compute() });
export async function idsOf<T extends { id: number }>(load: () => Promise<T[]>): Promise<number[]> {
  return (await pawl.withLock('x', load)).map((row) => row.id);
}
export async function tried<T>(work: () => Promise<T>): Promise<T | undefined> {
  const result = await pawl.tryWithLock('x', work);
  return result.ran ? result.value : undefined;
}
export const tryLocked = <T>(work: () => Promise<T>): Promise<TryResult<T>> => pawl.tryWithLock('x', work);
