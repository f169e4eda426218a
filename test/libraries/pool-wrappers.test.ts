import { promisify } from 'node:util';
import { PGlite } from '@electric-sql/pglite';
import { Kysely, PostgresDialect } from 'kysely';
import pg from 'pg';
import postgresJs from 'postgres';
import { describe, expect, it } from 'vitest';
import { interceptMethods } from '../../src/adapters/adapter.ts';
import { behindProxy, inOptions, inUrl } from './behind-proxy.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm } from './clients/mikro-orm.ts';
import { writing } from './clients/sql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/** These wrappers pass query objects on to `pg`, so Pawl's workarounds reach it. */
const FORWARDING = {
  'calls a string method': (client, text, values) => {
    text.trim();
    return client.query(text, values);
  },
  'rewrites only what looks like a string': (client, text, values) =>
    client.query(text.trim?.() ?? text, values),
  'chains on the promise': (client, text, values) => client.query(text, values).finally(() => {}),
  'uses callbacks': (client, text, values) => promisify(client.query).call(client, text, values),
};

const REWRITING = {
  'adds a comment': (client, text, values) => client.query(`${text} /* shop */`, values),
  'passes an object': (client, text, values) => client.query({ text, values }),
};

const LIBRARIES = {
  Kysely: (address, pool) => kysely({ ...address, options: { pool } }, 'kysely-oldest'),
  MikroORM: (address, pool) =>
    mikroOrm({ ...address, options: { driverOptions: new PostgresDialect({ pool }) } }),
};

function newPool({ url }) {
  return new pg.Pool({ connectionString: url }).on('error', () => {});
}

function wrapped(pool, query) {
  return {
    end: () => pool.end(),
    async connect() {
      const client = await pool.connect();
      return { query: (...args) => query(client, ...args), release: () => client.release() };
    },
  };
}

/** Lets the idle timeout close a transaction's connection. Without the workaround, that is an uncaught exception. */
async function expectToSurviveLoss(open) {
  const closed = Promise.withResolvers();
  const onConnect = (client) => client.connection.stream.on('close', closed.resolve);
  const { db, pawl } = await setUp(postgres, (address) =>
    open(address, newPool(address).on('connect', onConnect)),
  );
  await using lease = await pawl.acquire('invoice');
  await expect(lease.transaction(db, () => closed.promise, { maxIdleMs: 1000 })).rejects.toMatchObject({
    code: 'PAWL_TRANSACTION_ENDED',
  });
}

describe.skipIf(!postgres.have())("on the application's own Kysely dialect", () => {
  describe.each(Object.entries(LIBRARIES))('%s', (_, open) => {
    it.each(Object.entries({ ...FORWARDING, ...REWRITING }))(
      'U1: commits through a pool wrapper that %s',
      async (_, query) => {
        const { client, db, pawl, database } = await setUp(postgres, (address) =>
          open(address, wrapped(newPool(address), query)),
        );
        await pawl.transaction('invoice', db, (tx) => client.write(tx, 50));
        expect(await database.value()).toBe(50);
      },
    );

    it.each(Object.entries(FORWARDING))(
      'C6: survives the idle timeout behind a pool wrapper that %s',
      (_, query) => expectToSurviveLoss((address, pool) => open(address, wrapped(pool, query))),
    );
  });

  it.each(
    Object.entries({
      PGlite() {
        const db = new PGlite();
        return { query: (text, values) => db.query(text, values), end: () => db.close() };
      },
      'postgres.js'({ url }) {
        const sql = postgresJs(url, { max: 1, onnotice() {} });
        return {
          query: async (text, values) => ({ rows: await sql.unsafe(text, values) }),
          end: () => sql.end(),
        };
      },
    }),
  )('U1: MikroORM works on a hand-written pool for %s', async (_, openDriver) => {
    const { db, pawl } = await setUp(postgres, (address) => {
      const { query, end } = openDriver(address);
      return LIBRARIES.MikroORM(address, { end, connect: async () => ({ query, release() {} }) });
    });
    expect(await pawl.transaction('a', db, (em) => em.execute('SELECT 1 AS one'))).toEqual([{ one: 1 }]);
    await pawl.withLock('a', (lease) => db.transactional((em) => lease.fence(em)));
  });

  it("C6: Kysely survives the idle timeout if its driver's connections are proxies", () =>
    expectToSurviveLoss((_, pool) => {
      const dialect = new PostgresDialect({ pool });
      const driver = dialect.createDriver();
      const acquire = driver.acquireConnection.bind(driver);
      driver.acquireConnection = async () =>
        interceptMethods(await acquire(), (_method, _args, call) => call());
      const db = new Kysely({ dialect: Object.assign(dialect, { createDriver: () => driver }) });
      return { db, close: () => db.destroy() };
    }));

  it("U1: Kysely commits and keeps its connection if a second lease fences Pawl's transaction", async () => {
    const { client, db, pawl } = await setUp(postgres, kysely);
    await using second = await pawl.acquire('second');
    await pawl.transaction('invoice', db, (tx) => second.fence(tx).then(() => client.write(tx, 50)));
    expect(await client.read(db)).toBe(50);
  });

  it.concurrent.for([
    ...Object.entries(FORWARDING).map(([name, query]) => [
      `a pool wrapper that ${name}`,
      (address) => LIBRARIES.Kysely(address, wrapped(newPool(address), query)),
    ]),
    [
      'a logger that throws on the timeout',
      inOptions((address) => kysely(address, 'kysely-oldest'), { log: ({ error }) => error?.code.trim() }),
    ],
  ])('S11: Kysely rolls back a write that timed out, despite %s', async ([, open], context) => {
    const { client, proxy, transaction, expectNothingOpen } = await behindProxy(
      context,
      postgres,
      inUrl(open),
    );
    const held = proxy.holdFrom(/total = 50/);
    await context.expect(transaction((tx) => client.run(tx, writing(50)))).rejects.toThrow();
    (await held).resume();
    await expectNothingOpen([0]);
  });
});
