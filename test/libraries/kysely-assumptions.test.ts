import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import * as newest from 'kysely';
import * as oldest from 'kysely-oldest';
import { PostgresJSDialect } from 'kysely-postgres-js';
import postgresJs from 'postgres';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { loadLeaking } from './clients/mikro-orm.ts';
import { wrapped } from './clients/pool-wrappers.ts';
import { plainPostgres } from './databases/plain-postgres.ts';

/*
 * What the workarounds in `src/adapters` assume about Kysely. These tests don't use Pawl. If one fails after an upgrade, search
 * the adapters for its title to find the workaround that is now wrong, or can go.
 */

const server = plainPostgres();
const ofMikroOrm = loadLeaking('kysely');

const open = ({ Kysely, PostgresDialect }, pool = server.pool(), options = {}) =>
  new Kysely({ dialect: new PostgresDialect({ pool }), ...options });
const connectionOf = (db) => db.getExecutor().provideConnection(async (connection) => connection);
const symbolsOf = (connection) =>
  Object.getOwnPropertySymbols(Object.getPrototypeOf(connection)).map(({ description }) => description);

/** A pool that records its statements, and rejects those that match without sending them, as a timeout can. */
function failingOn(pattern: RegExp, pool = server.pool()) {
  const texts = [];
  const query = async (client, text, values) => {
    texts.push(text);
    if (pattern.test(text)) throw new Error('The statement has failed.');
    return client.query(text, values);
  };
  return { texts, pool: wrapped(pool, query) };
}

const VERSIONS = { Kysely: newest, 'the Kysely of MikroORM 7.2.5': ofMikroOrm, 'the oldest Kysely': oldest };

describe.skipIf(!server.have).each(Object.entries(VERSIONS))('%s', (_, kysely) => {
  it('marks a pg connection with a symbol that has no description', async () => {
    const symbols = symbolsOf(await connectionOf(open(kysely)));
    expect(new Set(symbols)).toEqual(new Set([undefined]));
  });

  it("doesn't listen for a connection's errors", async () => {
    const pool = server.pool();
    const onAcquire = vi.fn();
    await open(kysely, pool.on('acquire', onAcquire))
      .transaction()
      .execute(async () => expect(onAcquire.mock.calls[0][0].listenerCount('error')).toBe(0));
  });

  it('passes a query object to pg, and returns its rows', async () => {
    const sql = { rows: [], submit: () => new Error('not a query'), handleError() {} };
    const connection = await connectionOf(open(kysely));
    expect((await connection.executeQuery({ sql, parameters: [] })).rows).toBe(sql.rows);
  });

  it('logs by overriding executeQuery on each connection', async () => {
    const log = vi.fn();
    const [plain, logged] = [
      await connectionOf(open(kysely)),
      await connectionOf(open(kysely, undefined, { log })),
    ];
    expect([plain, logged].map((each) => Object.hasOwn(each, 'executeQuery'))).toEqual([false, true]);
    await Object.getPrototypeOf(logged).executeQuery.call(logged, kysely.CompiledQuery.raw('SELECT 1'));
    expect(log).not.toHaveBeenCalled();
  });

  it('has one connection for each object that the pool lends', async () => {
    const [direct, behindWrapper] = [open(kysely), open(kysely, wrapped(server.pool()))];
    expect(await connectionOf(direct)).toBe(await connectionOf(direct));
    expect(await connectionOf(behindWrapper)).not.toBe(await connectionOf(behindWrapper));
  });

  it.each([
    ['begin', ['begin']],
    ['commit', ['begin', 'commit', 'rollback']],
  ])(
    'rolls back after a failed COMMIT, but not always after a failed BEGIN: %s',
    async (failing, expected) => {
      const { texts, pool } = failingOn(new RegExp(failing));
      await expect(
        open(kysely, pool)
          .transaction()
          .execute(async () => {}),
      ).rejects.toThrow('has failed');
      expect(texts).toEqual(kysely === oldest && failing === 'begin' ? ['begin', 'rollback'] : expected);
    },
  );

  it("sends a transaction's statements one at a time", async () => {
    const steps = [];
    const pool = wrapped(server.pool(), (client, text) => {
      steps.push('sent');
      return client.query(text).finally(() => steps.push('done'));
    });
    const select = (tx) => kysely.sql`SELECT 1`.execute(tx);
    await open(kysely, pool)
      .transaction()
      .execute((tx) => Promise.all([select(tx), select(tx)]));
    expect(steps.join(' ')).toBe('sent done sent done sent done sent done');
  });

  it('begins through an executor that withPlugin has copied', async () => {
    const db = open(kysely);
    const copy = db.withPlugin(new kysely.CamelCasePlugin());
    const executor = copy.getExecutor();
    const spies = ['provideConnection', 'withConnectionProvider'].map((name) => vi.spyOn(executor, name));
    await db.transaction().execute(async () => {});
    await copy.transaction().execute(async () => {});
    for (const spy of spies) expect(spy).toHaveBeenCalledOnce();
  });
});

describe.skipIf(!server.have)('one version of Kysely', () => {
  it("the oldest Kysely sends a transaction's statements after its end", async () => {
    const tx = await open(oldest)
      .transaction()
      .execute(async (begun) => begun);
    expect((await oldest.sql`SELECT 1 AS one`.execute(tx)).rows).toEqual([{ one: 1 }]);
  });

  it('the Kysely of MikroORM 7.2.5 keeps a connection until a ROLLBACK succeeds', async () => {
    const real = server.pool();
    // A global pattern matches only every other time.
    const tx = await open(ofMikroOrm, failingOn(/rollback/g, real).pool)
      .startTransaction()
      .execute();
    await expect(tx.rollback().execute()).rejects.toThrow('has failed');
    expect(real.idleCount).toBe(0);
    await tx.rollback().execute();
    expect(real.idleCount).toBe(1);
  });

  it('postgres.js 4 publishes a statement before its caller gets the result', async () => {
    const postgres = postgresJs(server.url());
    onTestFinished(() => postgres.end());
    const published = [];
    const listener = ({ query }) => published.push(query);
    subscribe('tracing:postgres:query:asyncStart', listener);
    onTestFinished(() => void unsubscribe('tracing:postgres:query:asyncStart', listener));
    await postgres.unsafe('SELECT 4');
    expect(published).toContain('SELECT 4');
  });

  it('kysely-postgres-js marks each new connection with a release symbol', async () => {
    const postgres = postgresJs(server.url());
    onTestFinished(() => postgres.end());
    const db = new newest.Kysely({ dialect: new PostgresJSDialect({ postgres }) });
    const connection = await connectionOf(db);
    expect(symbolsOf(connection)).toContain('release');
    expect(await connectionOf(db)).not.toBe(connection);
  });
});
