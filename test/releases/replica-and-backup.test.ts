import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgresEngine } from '../../src/engines/postgres/index.ts';
import { installGuard } from '../../src/fences/postgres/index.ts';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { inPostgres } from './catalogue.ts';
import type { Layout } from './layouts.ts';
import { ROOT } from './release.ts';
import { restore } from './saved.ts';
import { openWith, TODAY } from './stores.ts';

describe.skipIf(!havePostgres())('replicas and backups of Postgres', () => {
  const servers = [
    new PostgresServer(['wal_level = logical']),
    new PostgresServer(['wal_retrieve_retry_interval = 100ms', 'max_logical_replication_workers = 6']),
  ];
  beforeAll(() => Promise.all(servers.map((server) => server.start())));
  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  const tool = (program, args, input?) => execFileSync(program, args, { input });

  /** Makes a database with a table of the application, and an empty one on the other server. */
  async function newPair(name: string) {
    const addresses = servers.map(({ port }) => `postgres://postgres@127.0.0.1:${port}/`);
    for (const address of addresses) await inPostgres(`${address}postgres`, `CREATE DATABASE ${name}`);
    const [source, replica] = addresses.map((address) => address + name);
    await inPostgres(source, 'CREATE TABLE orders (id int PRIMARY KEY)');
    const charges = [];
    return {
      source,
      replica,
      charges,
      /** Restores a saved store into the source. Its release has charged order 1. */
      async startFrom(layout: Layout) {
        await restore('everything', layout, { kind: 'postgres', address: source });
        await inPostgres(source, 'INSERT INTO orders VALUES (1)');
        charges.push(1);
      },
      /** Starts a client, which takes a lock, raises a fence, and charges each order once. */
      async charge(address: string, ...orders: number[]) {
        const { pawl, raise, once, close } = await openWith(TODAY, {
          kind: 'postgres',
          address,
          dataFile: '',
        });
        try {
          for (const order of orders) {
            await pawl.withLock('orders', async ({ token }) => {
              await raise('orders', token);
              await once(`order ${order}`, () => charges.push(order));
              await inPostgres(address, `INSERT INTO orders VALUES (${order}) ON CONFLICT DO NOTHING`);
            });
          }
        } finally {
          await close();
        }
      },
      async replicate(scope: string) {
        await inPostgres(source, `CREATE PUBLICATION all_of_it FOR ${scope}`);
        await inPostgres(replica, `CREATE SUBSCRIPTION ${name} CONNECTION '${source}' PUBLICATION all_of_it`);
        onTestFinished(() => inPostgres(replica, `DROP SUBSCRIPTION IF EXISTS ${name}`));
        await expect
          .poll(() => inPostgres(replica, "SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r'"))
          .toEqual([]);
      },
      async switchOnceReplicaHas(orders: number) {
        await expect.poll(() => inPostgres(replica, 'TABLE orders')).toHaveLength(orders);
        await inPostgres(replica, `DROP SUBSCRIPTION ${name}`);
      },
    };
  }

  it.each([
    ['whole', 'ALL TABLES'],
    ['one_schema', 'TABLES IN SCHEMA public'],
  ])(
    'U2, U4: a store of 811f433 keeps replicating after the upgrade, and its backup can be restored (%s)',
    async (name, scope) => {
      const { source, replica, charges, charge, startFrom, replicate, switchOnceReplicaHas } =
        await newPair(name);
      await startFrom('811f433');
      const backup = tool('pg_dump', ['-Fc', source]);
      tool('pg_restore', ['--schema-only', '-d', replica], backup);
      await replicate(scope);

      await charge(source, 1, 2);
      await charge(source, 2, 3);
      await switchOnceReplicaHas(3);
      await charge(replica, 1, 2, 3);
      expect(charges).toEqual([1, 2, 3]);

      tool('pg_restore', ['--clean', '--if-exists', '--single-transaction', '-d', source], backup);
      expect(await inPostgres(source, 'TABLE orders')).toEqual([{ id: 1 }]);
      await charge(source, 1, 4);
      expect(charges).toEqual([1, 2, 3, 4]);
    },
  );

  it('U2: a backup of 0.2.0 can be restored after pawl migrate', async () => {
    const { source, charges, charge, startFrom } = await newPair('migrated');
    await startFrom('0.2.0');
    const backup = tool('pg_dump', ['-Fc', source]);
    tool(process.execPath, [join(ROOT, 'bin/pawl.js'), 'migrate', '--db', source]);
    tool('pg_restore', ['--clean', '--if-exists', '--single-transaction', '-d', source], backup);
    await charge(source, 1, 2);
    expect(charges).toEqual([1, 2]);
  });

  it('U2: a backup of 0.2.0 can be restored over a guard or a store that this release created', async () => {
    const { source, replica, charges, charge, startFrom } = await newPair('guarded');
    await startFrom('0.2.0');
    const backup = tool('pg_dump', ['-Fc', source]);
    const pool = new Pool({ connectionString: source });
    await installGuard(pool, { table: 'orders', mode: 'enforce', resource: ['a', 'b'] }).finally(() =>
      pool.end(),
    );
    await inPostgres(replica, 'CREATE TABLE orders (id int PRIMARY KEY)');
    await charge(replica, 2);
    for (const address of [source, replica]) {
      tool('pg_restore', ['--clean', '--if-exists', '--single-transaction', '-d', address], backup);
      await charge(address, 1);
      expect(await inPostgres(address, 'TABLE orders')).toEqual([{ id: 1 }]);
    }
    expect(charges).toEqual([1, 2]);
  });

  it.each(['4c317ed', 'e9f8702'].flatMap((name) => ['running', 'new'].map((program) => [name, program])))(
    'U2, S1: a backup of %s can be restored over an upgraded store, and the tokens of a %s program keep increasing',
    async (maker, program) => {
      const { source, charges, charge, startFrom } = await newPair(`over_${maker}_${program}`);
      await startFrom(maker);
      const backup = tool('pg_dump', ['-Fc', source]);
      await charge(source, 1, 2);
      const pool = new Pool({ connectionString: source });
      onTestFinished(() => pool.end());
      const engine = await postgresEngine({ pool });
      onTestFinished(() => engine.close());
      // A write without conditions uses the general commit function, which the backup replaces.
      const put = { puts: [{ key: 'a', value: '1' }], conditions: [], deletes: [], alive: [], messages: [] };
      const write = async (on) => (await on.commit([put]))[0].version;
      const before = await write(engine);
      if (program === 'new') await engine.close();

      // The schemas have objects that the backup does not know.
      const { stderr } = spawnSync('pg_restore', ['--clean', '--if-exists', '-d', source], { input: backup });
      for (const error of `${stderr}`.match(/ERROR: .*/g)) expect(error).toMatch(/schema "?pawl/);
      expect(await inPostgres(source, 'TABLE orders')).toEqual([{ id: 1 }]);
      const next = program === 'new' ? await postgresEngine({ pool }) : engine;
      onTestFinished(() => next.close());
      expect(await write(next)).toBeGreaterThan(before);
      await charge(source, 1, 3);
      expect(charges).toEqual([1, 2, 3]);
    },
  );

  it('the documented steps add Pawl’s tables to an existing logical replication (docs/reference/postgres.md)', async () => {
    const { source, replica, charges, charge, replicate, switchOnceReplicaHas } = await newPair('first_use');
    await inPostgres(replica, 'CREATE TABLE orders (id int PRIMARY KEY)');
    await replicate('ALL TABLES');
    const migrate = (db) => tool(process.execPath, [join(ROOT, 'bin/pawl.js'), 'migrate', '--db', db]);
    const page = readFileSync(join(ROOT, 'docs/reference/postgres.md'), 'utf8');
    migrate(replica);
    await inPostgres(replica, /`(TRUNCATE [^`]+)`/.exec(page)[1]);
    migrate(source);
    await inPostgres(replica, /`(ALTER SUBSCRIPTION [^`]+)`/.exec(page)[1].replace('NAME', 'first_use'));

    await charge(source, 1, 2);
    await expect
      .poll(() => inPostgres(replica, "SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r'"))
      .toEqual([]);
    await switchOnceReplicaHas(2);
    await charge(replica, 1, 2, 3);
    expect(charges).toEqual([1, 2, 3]);
  });

  it.each(['811f433', '0.9.10'])(
    'U2: once repeats no operation recorded by %s while a backup is restored under a running program',
    async (maker) => {
      const { source, charges, startFrom } = await newPair(`running_${maker.replaceAll('.', '_')}`);
      await startFrom(maker);
      const [archive, clean] = [join(servers[0].folder, 'archive'), ['--clean', '--if-exists']];
      tool('pg_dump', ['-Fc', '-f', archive, source]);
      writeFileSync(`${archive}.sql`, tool('pg_dump', [...clean, source]));
      const pool = new Pool({ connectionString: source });
      onTestFinished(() => pool.end());
      const store = postgresOnceStore(pool);
      const again = () => once(store, 'order 1', () => charges.push(1), { onCrash: 'refuse' });
      await again();
      let isOver = false;
      const callers = [1, 2].map(async () => {
        while (!isOver) await again().catch(() => {});
      });
      try {
        for (let round = 0; round < 3; round += 1) {
          await promisify(execFile)('pg_restore', [...clean, '--exit-on-error', '-d', source, archive]);
          await promisify(execFile)('psql', ['-X', '-v', 'ON_ERROR_STOP=1', '-f', `${archive}.sql`, source]);
        }
      } finally {
        isOver = true;
        await Promise.all(callers);
      }
      expect([await again(), charges]).toEqual(['first', [1]]);
    },
  );
});
