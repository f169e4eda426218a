import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { blocksOf, installed } from '../guides/scene.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor } from './guide-sample.ts';

const page = 'docs/tasks/migrations.md';
const [script] = blocksOf(page, 'bash');
const bench = new Bench();
const [MONDAY, TUESDAY] = ['2025-03-03T12:00Z', '2025-03-04T12:00Z'];

/** Starts an instance, with `migration` in place of Prisma. Killing it kills `pawl run`. */
function startInstance(text: string, url: string, migration: string) {
  const filled = text.replace('pawl run', 'exec $PAWL run').replace('prisma migrate deploy', migration);
  return bench.shell(`DATABASE_URL=${url}\n${filled}`);
}

describe.skipIf(!havePostgres())('a migration at startup', { timeout: 180_000 }, () => {
  it('recovers from a crash on a platform that kills slow starts (docs/tasks/migrations.md)', async () => {
    const MINUTE_MS = 3000;
    const faster = script.replaceAll(/(\d+)m\b/g, (_, minutes) => `${minutes * MINUTE_MS}ms`);
    // Unless the page says otherwise, a reader keeps the platform's limit, such as systemd's 90 seconds.
    const limit = Number(
      /allow at least (\d+) minutes/.exec(CHECKOUT.read('docs/reference/run.md'))?.[1] ?? 1.5,
    );
    const { url } = await databaseFor(page);
    const crashed = startInstance(faster, url, `sh -c 'echo migrating; exec sleep 60'`);
    await crashed.prints('migrating');
    crashed.child.kill('SIGKILL');

    const starts = [];
    while (starts.length < 8 && !starts.includes(0)) {
      const { child, ended } = startInstance(faster, url, 'true');
      const timer = setTimeout(() => child.kill('SIGKILL'), limit * MINUTE_MS);
      starts.push((await ended).code ?? 'killed');
      clearTimeout(timer);
    }
    expect(starts).toContain(0);
    expect(starts).not.toContain('killed');
    expect(limit).toBeGreaterThan(Number(/--wait (\d+)m/.exec(script)[1]));
  });

  const withTick = (tick: string) => script.replace(' -- ', ` --tick ${tick} --on-failure repeat -- `);
  const succeeds = async ({ ended }) => expect(await ended).toMatchObject({ code: 0 });
  /** A reader adds `--tick` with the time of the build if the page shows one. */
  const isTickAdvised = /`--tick \d/.test(CHECKOUT.read(page));

  describe.each([
    ['as the page advises', isTickAdvised, true],
    ['with --tick', true, false],
  ])('%s (docs/tasks/migrations.md)', (_, hasTick, isMigrated) => {
    const outcome = isMigrated ? 'migrates' : 'skips its migration';

    async function newShop() {
      const { url, select } = await databaseFor(page);
      const deploy = (builtAt: string, table: string) => {
        const migration = `psql ${url} -c 'CREATE TABLE IF NOT EXISTS ${table} ()'`;
        return succeeds(startInstance(hasTick ? withTick(builtAt) : script, url, migration));
      };
      const hasCoupons = async () => (await select("SELECT to_regclass('coupon') IS NOT NULL"))[0];
      return { deploy, select, hasCoupons };
    }

    it(`the same build ${outcome} after a rollback`, async () => {
      const { deploy, select, hasCoupons } = await newShop();
      await deploy(TUESDAY, 'coupon');
      await select('DROP TABLE coupon');
      await deploy(MONDAY, 'account');
      await deploy(TUESDAY, 'coupon');
      expect(await hasCoupons()).toBe(isMigrated);
    });

    it(`a build ${outcome} after a newer hotfix`, async () => {
      const { deploy, hasCoupons } = await newShop();
      await deploy(TUESDAY, 'account');
      await deploy(MONDAY, 'coupon');
      expect(await hasCoupons()).toBe(isMigrated);
    });
  });

  it("U1, J1: with --tick, one instance migrates, and an older build's instance skips the command", async () => {
    const { url, select } = await databaseFor(page, 'CREATE TABLE item AS SELECT 5 AS price');
    const migration = `psql ${url} -c 'UPDATE item SET price = price * 100'`;
    const start = (builtAt: string) => succeeds(startInstance(withTick(builtAt), url, migration));
    await Promise.all([TUESDAY, TUESDAY, TUESDAY].map(start));
    await start(MONDAY);
    expect(await select('SELECT price FROM item')).toEqual([500]);
  });
});

const MIGRATORS = {
  Knex: {
    command: 'node_modules/.bin/knex migrate:latest',
    migration: (table) => `export const up = (db) => db.raw('CREATE TABLE ${table} ()');
      export const down = (db) => db.raw('DROP TABLE ${table}');`,
    complaint: 'The migration directory is corrupt',
  },
  Kysely: {
    command: 'node migrate.js',
    migration: (table) =>
      `export const up = (db) => db.schema.createTable('${table}').addColumn('id', 'integer').execute();`,
    complaint: 'corrupted migrations',
  },
};

const KYSELY_PROGRAM = `
  import fs from 'node:fs/promises';
  import path from 'node:path';
  import { Kysely, PostgresDialect } from 'kysely';
  import { FileMigrationProvider, Migrator } from 'kysely/migration';
  import pg from 'pg';

  const db = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString: process.env.DATABASE_URL }) }) });
  const provider = new FileMigrationProvider({ fs, path, migrationFolder: path.resolve('migrations') });
  const { error } = await new Migrator({ db, provider }).migrateToLatest();
  await db.destroy();
  if (error) throw error;`;

describe.skipIf(!havePostgres()).each(Object.entries(MIGRATORS))(
  'a rollback with %s (docs/tasks/migrations.md, docs/upgrading.md)',
  { timeout: 180_000 },
  (_, { command, migration, complaint }) => {
    /** Creates two builds, of which the newer has one more migration. */
    async function newShop() {
      const { url } = await databaseFor(page);
      const builds = { older: ['account'], newer: ['account', 'coupon'] };
      for (const [build, tables] of Object.entries(builds)) {
        const write = (name: string, text: string) => writeFileSync(bench.path(`${build}/${name}`), text);
        mkdirSync(bench.path(`${build}/migrations`), { recursive: true });
        symlinkSync(installed('knex@3.3.0 kysely@0.29.10 pg@8.23.1'), bench.path(`${build}/node_modules`));
        write('package.json', '{ "type": "module" }');
        write('knexfile.js', "export default { client: 'pg', connection: process.env.DATABASE_URL };");
        write('migrate.js', KYSELY_PROGRAM);
        for (const [i, table] of tables.entries()) write(`migrations/${i}-${table}.js`, migration(table));
      }
      const run = (build: string, text: string) =>
        bench.shell(`cd ${bench.path(build)}; export DATABASE_URL=${url}\n${text}`).ended;
      /** The application reads each of its build's tables when it starts. */
      const appOf = (build: string) => `psql -q ${url} -c 'SELECT FROM ${builds[build]}' >&2 && echo started`;
      return { run, appOf };
    }
    const migrate = script.replace('pawl run', '$PAWL run').replace('prisma migrate deploy', command);
    const STARTED = { code: 0, stdout: expect.stringContaining('started') };

    it('starts the older build if migrating is a separate step, which the rollback skips', async () => {
      const { run, appOf } = await newShop();
      async function deploy(build: string, { migrates = true } = {}) {
        if (migrates) expect(await run(build, migrate)).toMatchObject({ code: 0 });
        expect(await run(build, appOf(build))).toMatchObject(STARTED);
      }
      await deploy('older');
      await deploy('newer');
      await deploy('older', { migrates: false });
      await deploy('newer');
    });

    it("can't start the older build if each instance migrates", async () => {
      const { run, appOf } = await newShop();
      const start = (build: string) => run(build, migrate + appOf(build));
      for (const build of ['older', 'newer']) expect(await start(build)).toMatchObject(STARTED);
      const { code, stdout, stderr } = await start('older');
      expect([code, stdout.includes('started')]).toEqual([1, false]);
      expect(stdout + stderr).toContain(complaint);
    });
  },
);
