/** A test file, and a regular expression for the titles of the tests or `describe` blocks to run in it. */
export type Suite = readonly [file: string, title: string];

const ENGINE = 'engine keeps the contract';

/** The ORMs send the same statements for the fence as the plain drivers, so their cells are left out. */
const REDIS: Suite[] = [
  ['engines/redis/redis.test.ts', ENGINE],
  ['engines/redis/redis-promotion.test.ts', 'after Redis has promoted a replica'],
  ['engines/redis/redis-setups.test.ts', 'accepts the documented ACL'],
  ['libraries/redis.test.ts', 'the fence holds in (ioredis|node-redis) on Redis(?! Cluster| Sentinel)'],
  ['fences/redis/redis.test.ts', 'the fence in Redis'],
  ['fences/redis/redis-transaction.test.ts', 'the transaction of a lease in Redis'],
];

const SUITES: Readonly<Record<string, readonly Suite[]>> = {
  Postgres: [
    ['engines/postgres/postgres.long.test.ts', ENGINE],
    ['engines/postgres/postgres-rewrites.test.ts', 'while Postgres rewrites a table'],
    ['libraries/postgres.test.ts', 'the fence holds in pg on Postgres'],
    ['once/once.test.ts', 'once, with its records in Postgres'],
    ['once/once-cleanup.test.ts', 'once on Postgres'],
    ['once/once-encodings.test.ts', 'once on Postgres'],
    ['once/once-exposure.test.ts', 'with a data API'],
    ['once/once-servers.long.test.ts', 'once on Postgres'],
    ['once/once-tables.test.ts', 'once in Postgres'],
    ['fences/postgres/postgres-audit.test.ts', 'the guard in Postgres'],
    ['fences/postgres/postgres-bulk-writes.test.ts', 'a Postgres guard'],
    ['fences/postgres/postgres-guard.test.ts', 'the guard in Postgres'],
    ['fences/postgres/postgres-pattern-updates.test.ts', 'a Postgres guard'],
    ['fences/postgres/postgres-real-tables.test.ts', 'guards on real tables in Postgres'],
  ],
  MySQL: [
    ['engines/mysql/mysql.long.test.ts', ENGINE],
    ['libraries/mysql.test.ts', 'the fence holds in mysql2 on MySQL'],
    ['once/once-servers.long.test.ts', 'once on MySQL'],
    ['once/once-outages.long.test.ts', 'once on MySQL'],
    // The tests that these patterns exclude are only for MariaDB, or need its tools.
    ['fences/mysql/mysql-guard.long.test.ts', 'guards in (a )?MySQL(?!.*(reach the binlog|survives a dump))'],
    ['fences/mysql/mysql-modes.long.test.ts', 'guards and the sql_mode of MySQL'],
    [
      'fences/mysql/mysql-real-tables.long.test.ts',
      'guards on real tables in MySQL(?!.*accepts a UUID column)',
    ],
  ],
  PgBouncer: [
    ['engines/postgres/postgres-pooler.long.test.ts', 'behind PgBouncer'],
    ['advice/postgres-settings.long.test.ts', 'while PgBouncer is full'],
    ['advice/pool-timeouts.long.test.ts', "all of PgBouncer's connections"],
    ['libraries/once-outages.test.ts', 'although PgBouncer'],
  ],
  MariaDB: [
    ['engines/mysql/mysql.long.test.ts', ENGINE],
    ['engines/mysql/mysql-conflicts.long.test.ts', 'the check for conflicts on MariaDB'],
    ['engines/mysql/mysql-store.long.test.ts', 'the engine on MariaDB'],
    ['libraries/mysql.test.ts', 'the fence holds in mysql2 on MariaDB'],
    ['fences/mysql/mysql.long.test.ts', 'the fence in MariaDB'],
    ['fences/mysql/mysql-leases.long.test.ts', 'lease transactions and forget in MariaDB'],
    ['fences/mysql/mysql-own-writes.long.test.ts', 'the fence itself sends to MariaDB'],
    ['fences/mysql/mysql-guard.long.test.ts', 'guards in MariaDB'],
    ['fences/mysql/mysql-modes.long.test.ts', 'guards and the sql_mode of MariaDB'],
    ['fences/mysql/mysql-real-tables.long.test.ts', 'guards on real tables in MariaDB'],
    ['once/once.test.ts', 'once, with its records in MariaDB'],
    ['once/once-encodings.test.ts', '^on MariaDB'],
    ['once/once-outages.long.test.ts', 'once on MariaDB'],
    ['once/once-servers.long.test.ts', 'once on MariaDB'],
    ['once/once-tables.test.ts', 'once in MariaDB'],
  ],
  MongoDB: [
    ['engines/mongodb/mongodb.long.test.ts', ENGINE],
    ['libraries/mongodb.test.ts', 'the fence holds in mongodb on MongoDB'],
    ['once/once.test.ts', 'once, with its records in MongoDB'],
    ['once/once-servers.long.test.ts', 'once on MongoDB'],
    // The excluded test doesn't apply to any version of MongoDB.
    ['once/once-tables.test.ts', 'once in MongoDB(?!.*make a new client warn)'],
  ],
  Redis: REDIS,
  Valkey: REDIS,
  etcd: [['engines/etcd/etcd.long.test.ts', ENGINE]],
};

/** Further suites for single builds. */
const EXTRA_SUITES: Readonly<Record<string, readonly Suite[]>> = {
  // This is the only etcd that we test whose clusters are safe to use, so it also has to survive the faults.
  'etcd 3.5': [
    ['engines/etcd/etcd.long.test.ts', 'a single etcd member|three members of etcd'],
    ['engines/etcd/etcd-faults.long.test.ts', 'ordinary faults of etcd'],
    ['engines/etcd/etcd-sessions.long.test.ts', 'sessions in etcd'],
    ['engines/etcd/etcd-tls.long.test.ts', 'etcd over TLS'],
    ['engines/etcd/etcd-users.long.test.ts', 'etcd with authentication enabled'],
    ['fault-injection/etcd.long.test.ts', 'fault injection on etcd'],
  ],
};

/** The suites to run on a build of a server, with paths from the root of the project. */
export function suitesOf(server: string, version: string): Suite[] {
  const suites: Suite[] = [
    ['server-versions/pinned.test.ts', 'reports the pinned version'],
    ...SUITES[server],
    ...(EXTRA_SUITES[`${server} ${version}`] ?? []),
  ];
  return suites.map(([file, title]) => [`test/${file}`, title]);
}
