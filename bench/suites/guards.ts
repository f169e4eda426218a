/** A fenced write to a guarded table, by the number of tokens that the fence has stored. */
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { havePostgres, PostgresServer } from '../../test/engines/postgres-server.ts';
import { haveMariadb, MariadbServer } from '../../test/fences/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../test/fences/mysql-server.ts';
import { TODAY } from '../packages.ts';
import { resources, started, suite, temporaryFolder } from '../resources.ts';
import { compareTasks, type Task } from '../turns.ts';

const COUNTS = [100, 1000, 10_000, 100_000];
const UPDATE = 'UPDATE invoice SET total = total + 1 WHERE id = 1';

/** A new database with an empty fence. No commit waits for the disk, which would hide the guard's cost. */
interface Database {
  readonly client: unknown;
  readonly dialect: string;
  readonly tokens: string;
  /** Makes the planner's statistics, as the database does by itself after a while. */
  readonly analyze: string;
  run(text: string): unknown;
  /** A fenced write with a new token of a known resource, so that the number of tokens stays. */
  readonly write: Task;
}

async function compareGuards(title: string, open: (name: string) => Promise<Database>): Promise<void> {
  let opened = 0;
  const prepared = async (count: number, guard?: object): Promise<Task> => {
    const { client, dialect, tokens, analyze, run, write } = await open(`guarded_${++opened}`);
    await run('CREATE TABLE invoice (id INT PRIMARY KEY, total INT)');
    await run('INSERT INTO invoice VALUES (1, 0)');
    const rows = Array.from({ length: count }, (_, at) => `('invoice:${at + 1}', 1)`);
    await run(`INSERT INTO ${tokens} (resource, token) VALUES ${rows.join()}`);
    const { installGuard } = await TODAY.load(`pawl/fences/${dialect}`);
    if (guard !== undefined) await installGuard(client, { table: 'invoice', mode: 'enforce', ...guard });
    await run(analyze);
    return write;
  };
  for (const [name, guard] of Object.entries({
    'invoice:{id}': { resource: 'invoice:{id}' },
    'any lock': {},
  })) {
    const tasks: Record<string, Task> = {};
    for (const count of COUNTS) tasks[`${count} tokens`] = await prepared(count, guard);
    tasks['no guard'] = await prepared(COUNTS[0]);
    await compareTasks(`${title}: a fenced write with a guard for ${name}`, tasks, [1]);
  }
}

async function inSqlite(folder: string, name: string): Promise<Database> {
  const db = resources.use(new DatabaseSync(join(folder, name)));
  db.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF');
  const fence = (await TODAY.load('pawl/fences/sqlite')).sqliteFence(db);
  let update: { run(): unknown } | undefined;
  const write = (id: number) => {
    update ??= db.prepare(UPDATE);
    return fence.transaction('invoice:1', BigInt(id), () => update?.run());
  };
  return {
    client: db,
    dialect: 'sqlite',
    tokens: 'pawl_fence',
    analyze: 'ANALYZE',
    run: (text) => db.exec(text),
    write,
  };
}

interface Queries {
  query(text: string): Promise<unknown>;
  end(): Promise<void>;
}

/** @param connect opens a pool on a database of the server, or on its default one */
async function inServer(
  dialect: string,
  connect: (name?: string) => Queries,
  name: string,
): Promise<Database> {
  const admin = connect();
  await admin.query(`CREATE DATABASE ${name}`).finally(() => admin.end());
  const pool = resources.adopt(connect(name), (each) => each.end());
  const fence = (await TODAY.load(`pawl/fences/${dialect}`))[`${dialect}Fence`]();
  await fence.migrate(pool);
  const [tokens, analyze] =
    dialect === 'postgres'
      ? ['pawl_fence.token', 'VACUUM ANALYZE']
      : ['pawl_fence', 'ANALYZE TABLE pawl_fence'];
  const write = (id: number) =>
    fence.transaction(pool, 'invoice:1', BigInt(id), (tx: Queries) => tx.query(UPDATE));
  return { client: pool, dialect, tokens, analyze, run: (text) => pool.query(text), write };
}

await suite(havePostgres() && haveMysql() && haveMariadb(), async () => {
  const { path } = resources.use(temporaryFolder());
  await compareGuards('SQLite', (name) => inSqlite(path, name));

  const { port } = await started(new PostgresServer());
  const options = '-c synchronous_commit=off';
  const postgres = (database = 'postgres') =>
    new Pool({ host: '127.0.0.1', port, user: 'postgres', database, options });
  await compareGuards('Postgres', (name) => inServer('postgres', postgres, name));

  for (const [title, server] of Object.entries({ MySQL: new MysqlServer(), MariaDB: new MariadbServer() })) {
    const { address } = await started(server);
    const mysql = (database = 'test') => createPool(address.replace(/\/test\b/, `/${database}`));
    await compareGuards(title, (name) => inServer('mysql', mysql, name));
  }
});
