import type { Lease, Pawl } from 'pawl';
import * as mysql from 'pawl/fences/mysql';
import { memoryOnceStore } from 'pawl/fences/once';
import * as postgres from 'pawl/fences/postgres';
import * as sqlite from 'pawl/fences/sqlite';

/** Never runs. Wrappers and stubs of `withLock` that were written for 811f433e or for 0.2.0 must compile. */
export function wrappers(pawl: Pawl, held: Lease, untyped: ReturnType<typeof JSON.parse>): unknown[] {
  type Arguments = Parameters<Pawl['withLock']>;
  const timed = (...all: Arguments) => pawl.withLock(...all);
  const stub: Pick<Pawl, 'withLock'> = { withLock: (_name: string) => untyped(held) };
  return [
    stub,
    (name: Arguments[0]): string => name.trim(),
    (names: Arguments[0]): string => names.join(),
    timed('a', {}, (lease) => lease.token),
    timed(['a', 'b'], {}, (leases) => leases.names),
    pawl.withLock(untyped, {}, (lease) => lease.writeFile('a', (before) => `${before}`)),
    pawl.withLock<number>(['a'], {}, (leases) => leases.names.length),
    // @ts-expect-error
    pawl.withLock(['a'], {}, (leases) => leases.token),
    // @ts-expect-error
    pawl.withLock(5, {}, () => {}),
    // @ts-expect-error
    pawl.withLock('a', { ttl: 1 }, () => {}),
  ];
}

/** Never runs. The options of `installGuard`, as 0.2.0 showed them, have one resource. A call can pass a list. */
export function guards(db: never, either: string | string[]): unknown[] {
  const options = { table: 'a', mode: 'audit' } as const;
  return [
    (given: Parameters<typeof postgres.installGuard>[1]) => given.resource?.trim(),
    (given: Parameters<typeof mysql.installGuard>[1]) => given.resource?.trim(),
    (given: Parameters<typeof sqlite.installGuard>[1]) => given.resource?.trim(),
    postgres.installGuard(db, { ...options, resource: either }),
    mysql.installGuard(db, { ...options, resource: either }),
    sqlite.installGuard(db, { ...options, resource: ['a', 'b'] }),
  ];
}

/** Never runs. The clock's type has no name, so a program for 0.5.0 takes it from the function, where it was required. */
export function clocks(clock: Parameters<typeof memoryOnceStore>[0]): unknown[] {
  return [clock.monotonicMs(), memoryOnceStore(clock), memoryOnceStore()];
}
