import type { DatabaseSync } from 'node:sqlite';
import type { Pool as MysqlPool } from 'mysql2/promise';
import type { Lease } from 'pawl';
import { columnFence as mysqlColumn, mysqlFence } from 'pawl/fences/mysql';
import { columnFence, postgresFence } from 'pawl/fences/postgres';
import type { RedisFence } from 'pawl/fences/redis';
import { type SqliteFence, sqliteFence } from 'pawl/fences/sqlite';
import type { Pool } from 'pg';

/** Never runs. In each call, the lease stands before the resource. The compiler must refuse this wrong order. */
export function swapped(
  given: { pool: Pool; mysql: MysqlPool; db: DatabaseSync },
  redis: RedisFence,
  lease: Lease,
): unknown[] {
  const { pool, mysql, db } = given;
  const postgres = postgresFence();
  const maria = mysqlFence();
  const sqlite: SqliteFence = sqliteFence(db);
  return [
    // @ts-expect-error
    postgres.raise(pool, 5n, 'x'),
    // @ts-expect-error
    postgres.transaction(pool, lease, 'x', () => {}),
    // @ts-expect-error
    columnFence(lease, 'x'),
    // @ts-expect-error
    maria.raise(mysql, lease, 'x'),
    // @ts-expect-error
    maria.transaction(mysql, lease, 'x', () => {}),
    // @ts-expect-error
    mysqlColumn(lease, 'x'),
    // @ts-expect-error
    sqlite.raise(lease, 'x'),
    // @ts-expect-error
    sqlite.check(lease, 'x'),
    // @ts-expect-error
    sqlite.transaction(lease, 'x', () => {}),
    // @ts-expect-error
    redis.raise(lease, 'x'),
    // @ts-expect-error
    redis.commands(lease, 'x', []),
  ];
}
