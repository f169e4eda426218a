import { createConnection } from 'mysql2/promise';
import { mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { NEST_ADAPTERS, nestTransactional, patchTypeorm, typeormTransactional } from './clients/ambient.ts';
import { pgPool, postgresJs } from './clients/drivers.ts';
import { drizzle } from './clients/drizzle.ts';
import { knex } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { prisma } from './clients/prisma.ts';
import { prisma8 } from './clients/prisma-8.ts';
import { typeorm } from './clients/typeorm.ts';
import { newName } from './databases/database.ts';
import { LEAN } from './databases/mysql.ts';
import { inBun } from './run-in-bun.ts';

/*
 * The application creates its store at startup, and later calls `once` in a `@Transactional` method. With some tools, the store
 * would join that transaction. A second connection could hang a full pool, so it must refuse to start the operation.
 */

const REFUSE = { onCrash: 'refuse' } as const;
const REFUSED = { code: 'PAWL_FENCE_USAGE', message: expect.stringContaining('onceStore(url)') };
const [BOTH, MYSQL, POSTGRES] = [['mysql', 'postgres'], ['mysql'], ['postgres']];

const proxyOf = (open, adapter?) => async (address) =>
  nestTransactional(await open(address), await adapter?.());
const connected = (hasReplica: boolean) => async (address) => {
  const app = await typeormTransactional(address, hasReplica);
  await app.connect();
  return { ...app, connect: undefined };
};

const SETUPS = [
  { name: 'typeorm-transactional', open: connected(false), joinsOn: [] },
  { name: 'typeorm-transactional with replication', open: connected(true), joinsOn: MYSQL },
  { name: 'typeorm-transactional before initialize()', open: typeormTransactional, joinsOn: MYSQL },
  { name: "Nest's proxy of Prisma", open: proxyOf(prisma, NEST_ADAPTERS.prisma), joinsOn: BOTH },
  { name: "Nest's proxy of Knex", open: proxyOf(knex), joinsOn: BOTH },
  { name: "Nest's proxy of TypeORM", open: proxyOf(typeorm, NEST_ADAPTERS.typeorm), joinsOn: [] },
  { name: "Nest's proxy of Drizzle", open: proxyOf(drizzle, NEST_ADAPTERS.drizzle), joinsOn: [] },
  { name: "Nest's proxy of Kysely", open: proxyOf(kysely), joinsOn: [], runsOn: POSTGRES },
  { name: "Nest's proxy of Prisma 8", open: proxyOf(prisma8), joinsOn: POSTGRES, runsOn: POSTGRES },
  { name: "Nest's proxy of postgres.js", open: proxyOf(postgresJs), joinsOn: POSTGRES, runsOn: POSTGRES },
  { name: "Nest's proxy of a pg pool", open: proxyOf(pgPool), joinsOn: POSTGRES, runsOn: POSTGRES },
];
const joining = (dialect: string) => SETUPS.filter(({ joinsOn }) => joinsOn.includes(dialect));
const separate = (dialect: string) =>
  SETUPS.filter(({ joinsOn, runsOn = BOTH }) => runsOn.includes(dialect) && !joinsOn.includes(dialect));

beforeAll(patchTypeorm);

async function start(open, dialect: string, url: string) {
  const [app, table] = [await open({ dialect, url }), newName()];
  const store = (dialect === 'mysql' ? mysqlOnceStore : postgresOnceStore)(app.client, { table });
  await app.connect?.();
  onTestFinished(app.close);
  const charge = vi.fn(() => 'paid');
  const pay = (key: string) => once(store, key, charge, REFUSE);
  return { ...app, store, table, charge, pay };
}

/** Pays in a transaction that then rolls back, and pays again in one that commits. */
async function rollBackAndRepeat({ inside, pay }): Promise<void> {
  const failure = new Error('A later step has failed.');
  await expect(inside(() => pay('order').then(() => Promise.reject(failure)))).rejects.toBe(failure);
  await inside(() => pay('order'));
}

/** Calls `once`, and fails its first attempt to record the result. @returns the result, or the error's code */
function payDespiteOneFailure(store): Promise<string> {
  resetWarnings();
  const finish = vi.fn(store.finish).mockRejectedValueOnce(new Error('The database is read-only.'));
  return once({ ...store, finish }, newName(), () => 'paid', REFUSE).catch(({ code }) => code);
}

function itRefusesOrCommits(dialect: string, urlOf: () => string): void {
  for (const { name, open } of joining(dialect)) {
    it(`O1: with ${name}, once only refuses to start inside the transaction`, async () => {
      const app = await start(open, dialect, urlOf());
      await app.pay('outside');
      await expect(app.inside(() => app.pay('order'))).rejects.toMatchObject(REFUSED);
      expect(app.charge).toHaveBeenCalledTimes(1);
      expect(await app.pay('order')).toBe('paid');
    });
  }

  for (const { name, open } of separate(dialect)) {
    it(`O1: with ${name}, the record survives a rollback`, async () => {
      const app = await start(open, dialect, urlOf());
      await rollBackAndRepeat(app);
      expect(app.charge).toHaveBeenCalledTimes(1);
    });
  }

  for (const { name, open, joinsOn } of [...joining(dialect), ...separate(dialect)]) {
    const joins = joinsOn.includes(dialect);
    it(`O6: with ${name}, once ${joins ? 'only runs outside' : 'also waits inside'} the transaction`, async () => {
      const app = await start(open, dialect, urlOf());
      expect(await payDespiteOneFailure(app.store)).toBe('paid');
      await app.inside(async () =>
        expect(await payDespiteOneFailure(app.store)).toBe(joins ? REFUSED.code : 'paid'),
      );
    });
  }

  it('O1: once refuses if its first use, which would create the table, is in the transaction', async () => {
    const app = await start(proxyOf(knex), dialect, urlOf());
    await expect(app.inside(() => app.pay('order'))).rejects.toMatchObject(REFUSED);
  });
}

describe.skipIf(!havePostgres())('in an ambient transaction on Postgres', () => {
  const database = havePostgres() ? new PostgresDatabase() : undefined;
  beforeAll(() => database.create());

  itRefusesOrCommits('postgres', () => database.url);

  it("O1: with Nest's proxy of Bun.SQL, once only refuses in the transaction", async () => {
    const { stdout } = await inBun('once-ambient-in-bun.ts', database.url);
    expect(JSON.parse(stdout)).toEqual({ outside: 'paid', inside: REFUSED.code });
  });

  it("O1: once refuses if the application begins a transaction on the store's QueryRunner", async () => {
    const { db, close } = await typeorm({ dialect: 'postgres', url: database.url });
    onTestFinished(close);
    const runner = db.createQueryRunner();
    const store = postgresOnceStore(runner, { table: newName() });
    await once(store, 'outside', () => 'paid', REFUSE);
    await runner.startTransaction();
    await expect(once(store, 'inside', expect.unreachable, REFUSE)).rejects.toMatchObject(REFUSED);
  });
});

describe.skipIf(!haveMysql())('in an ambient transaction on MySQL', () => {
  const server = new MysqlServer(LEAN);
  beforeAll(() => server.start(), 600_000);
  afterAll(() => server.stop());
  const urlOf = () => server.address;

  itRefusesOrCommits('mysql', urlOf);

  it("O6: once doesn't wait on a single connection", async () => {
    const connection = await createConnection(server.address);
    onTestFinished(() => connection.end());
    expect(await payDespiteOneFailure(mysqlOnceStore(connection))).toBe('PAWL_ONCE_UNRECORDED');
  });

  it("O1: with Nest's proxy of Kysely, once fails before it runs the operation", async () => {
    const app = await start(proxyOf(kysely), 'mysql', urlOf());
    await expect(app.inside(() => app.pay('order'))).rejects.toThrow('for a Transaction is not supported');
    expect(app.charge).not.toHaveBeenCalled();
  });
});
