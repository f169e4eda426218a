import type { Pawl } from 'pawl';
import * as mysql from 'pawl/fences/mysql';
import * as postgres from 'pawl/fences/postgres';
import * as sqlite from 'pawl/fences/sqlite';

/** Never runs. `withLock` gives one lease for a name, even an untyped one, and a set of leases for a list. */
export function locks(pawl: Pawl, untyped: ReturnType<typeof JSON.parse>): unknown[] {
  return [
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

/** Never runs. A guard takes one resource or a list. */
export function guards(db: never, either: string | string[]): unknown[] {
  const options = { table: 'a', mode: 'audit' } as const;
  return [
    postgres.installGuard(db, { ...options, resource: either }),
    mysql.installGuard(db, { ...options, resource: either }),
    sqlite.installGuard(db, { ...options, resource: ['a', 'b'] }),
  ];
}
