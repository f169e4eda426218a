import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { MongoClient } from 'mongodb';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { inPostgres } from '../releases/catalogue.ts';
import { gateway } from '../support/servers/etcd-server.ts';
import { haveRepack } from '../support/servers/postgres-server.ts';
import { havePackage, works } from '../support/servers/server-tools.ts';

const run = promisify(execFile);

const onPostgresTables = (statement) => async (address) => {
  const tables = "SELECT relid::regclass::text AS name FROM pg_stat_user_tables WHERE schemaname <> 'repack'";
  for (const { name } of await inPostgres(address, tables)) await inPostgres(address, `${statement} ${name}`);
};

async function repack(address) {
  await inPostgres(address, 'CREATE EXTENSION IF NOT EXISTS pg_repack');
  await run('pg_repack', ['-h', '127.0.0.1', '-p', new URL(address).port, '-U', 'postgres', 'postgres']);
}

const onMysqlTables = (statementFor) => async (address) => {
  const tables = await ask(address, 'SHOW TABLES');
  await ask(address, ...tables.map((row) => statementFor(Object.values(row)[0])));
};

const dump = (address) =>
  run('mariadb-dump', ['--no-defaults', '-h127.0.0.1', `-P${new URL(address).port}`, '-uroot', 'test']);

const inMongodb = (task) => async (address) => {
  await using client = new MongoClient(address);
  await task(client);
};

const onCollections = (commandFor) =>
  inMongodb(async (client) => {
    for (const { name } of await client.db().listCollections().toArray())
      await client.db().command(commandFor(name));
  });

const lockForSnapshot = inMongodb(async (client) => {
  await client.db('admin').command({ fsync: 1, lock: true });
  await sleep(500);
  await client.db('admin').command({ fsyncUnlock: 1 });
  await sleep(1000);
});

const inRedis = (task) => async (address) => {
  const redis = new Redis(address);
  await task(redis).finally(() => redis.disconnect());
};

const rewriteLog = inRedis(async (redis) => {
  await redis.config('SET', 'appendonly', 'yes');
  if (!/aof_rewrite_(in_progress|scheduled):1/.test(await redis.info('persistence')))
    await redis.bgrewriteaof();
});

async function compactEtcd(address) {
  const call = async (path, body) => JSON.parse(await gateway({ endpoints: [address] }, path, body));
  const { revision } = (await call('kv/put', { key: btoa('operator'), value: '' })).header;
  await call('kv/compaction', { revision, physical: true });
  await call('maintenance/defragment', {});
}

/** Runs in another process, because SQLite would block the clients' event loop while it waits for them. */
const inSqlite = (statement) => (path) =>
  run(process.execPath, [
    '-e',
    "new (require('node:sqlite').DatabaseSync)(process.argv[1], { timeout: 30_000 }).exec(process.argv[2])",
    path,
    statement,
  ]);

const haveDump = () =>
  havePackage('mariadb-client', () => works('mariadb-dump', ['--no-defaults', '--version']));

const MYSQL_TASKS = [
  { name: 'OPTIMIZE TABLE', run: onMysqlTables((table) => `OPTIMIZE TABLE ${table}`) },
  { name: 'ANALYZE TABLE', run: onMysqlTables((table) => `ANALYZE TABLE ${table}`) },
  {
    name: 'a rebuild by copying',
    run: onMysqlTables((table) => `ALTER TABLE ${table} FORCE, ALGORITHM = COPY`),
  },
  { name: 'a dump that locks the tables', run: dump, have: haveDump },
];

/** The routine maintenance of each store. `run` gets the store's address. */
export const TASKS = {
  postgres: [
    { name: 'VACUUM FULL', run: onPostgresTables('VACUUM FULL') },
    { name: 'REINDEX CONCURRENTLY', run: onPostgresTables('REINDEX TABLE CONCURRENTLY') },
    { name: 'pg_repack', run: repack, have: haveRepack },
  ],
  mysql: MYSQL_TASKS,
  mariadb: MYSQL_TASKS,
  mongodb: [
    { name: 'compact', run: onCollections((name) => ({ compact: name, force: true })) },
    { name: 'validate', run: onCollections((name) => ({ validate: name })) },
    { name: 'fsyncLock', run: lockForSnapshot },
  ],
  redis: [
    { name: 'BGREWRITEAOF', run: rewriteLog },
    { name: 'SCRIPT FLUSH', run: inRedis((redis) => redis.script('FLUSH')) },
  ],
  etcd: [{ name: 'compaction and defragmentation', run: compactEtcd }],
  sqlite: [
    { name: 'VACUUM', run: inSqlite('VACUUM') },
    { name: 'a checkpoint', run: inSqlite('PRAGMA wal_checkpoint(TRUNCATE)') },
  ],
};
