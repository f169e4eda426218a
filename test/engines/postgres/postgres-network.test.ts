import { Client } from 'pg';
import postgresJs from 'postgres';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgresEngine } from '../../../src/engines/postgres/index.ts';
import { connect } from '../../../src/index.ts';
import { SystemClock } from '../../../src/runtime/clock.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { Gateway } from '../gateway.ts';
import { PostgresFixture, put } from './postgres-fixture.ts';

/** A clock that can pretend that its machine has slept. */
class SleepingClock extends SystemClock {
  sleptMs = 0;

  override wallMs(): number {
    return super.wallMs() + this.sleptMs;
  }
}

describe.skipIf(!havePostgres())('connections to Postgres', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  it.each(['resetsNewConnections', 'hangsNewConnections'])(
    'C10: the first renewal takes over the only connection from other calls (%s)',
    async (fault) => {
      const gateway = await new Gateway(database.port, 5).start();
      onTestFinished(() => gateway.stop());
      const store = postgres.newStore();
      await (await store.open()).openSession('s', 600_000);
      const engine = await store.open(new SimulatedClock(), postgres.connect({ port: gateway.port, max: 5 }));
      gateway[fault] = true;
      // This call is using the connection when the renewal needs one.
      const busy = engine.sql.run('SELECT pg_sleep(0.02)');
      expect(await engine.keepAlive(['s'])).toEqual(new Set(['s']));
      await busy;
    },
  );

  it('C1: no two SELECTs are identical, so a query cache cannot return a stale result', async () => {
    const sent: string[] = [];
    class Recording extends Client {
      override query(statement, values) {
        const text = statement.text ?? statement;
        if (/^\s*(SELECT|WITH)/.test(text)) sent.push(JSON.stringify([text, statement.values ?? values]));
        return super.query(statement, values);
      }
    }
    const store = postgres.newStore();
    const pool = postgres.connect({ Client: Recording });
    for (const engine of [await store.open(undefined, pool), await store.open(undefined, pool)]) {
      await engine.openSession('s', 60_000);
      await engine.keepAlive(['s']);
      await engine.keepAliveAndList('s', 'x', 1);
      await engine.timesLeft(['s']);
      await engine.commit([{ ...put('x', 's'), messages: [{ inbox: 'i', text: 'hello' }] }]);
      await engine.list('', 10);
      await engine.raiseVersion(1n);
      await engine.check();
      await engine.discardSession('other', 'x');
      await engine.close();
    }
    expect(sent.length).toBeGreaterThan(25);
    expect(new Set(sent).size).toBe(sent.length);
    expect(sent.filter((statement) => !statement.includes('now()'))).toEqual([]);
  });

  it.each(['keepAlive', 'commit'])(
    '%s succeeds on the first try after all connections were silently dropped',
    async (first) => {
      const gateway = await new Gateway(database.port).start();
      onTestFinished(() => gateway.stop());
      const [store, clock, heard] = [postgres.newStore(), new SleepingClock(), []];
      const engine = await store.open(clock, postgres.connect({ port: gateway.port }));
      engine.subscribe('inbox', (message) => heard.push(message));
      await engine.openSession('s', 60_000);
      await Promise.all(['a', 'b', 'c'].map((key) => engine.commit([put(key)])));
      gateway.dropInSilence();
      clock.sleptMs = 12_000;
      if (first === 'commit')
        expect(await engine.commit([put('x', 's')])).toMatchObject([{ kind: 'committed' }]);
      expect(await engine.keepAlive(['s'])).toEqual(new Set(['s']));
      await (await store.open()).commit([{ ...put('y'), messages: [{ inbox: 'inbox', text: 'hello' }] }]);
      await expect.poll(() => heard, { timeout: 10_000 }).toEqual(['hello']);
      expect(await engine.list('x', 1)).toHaveLength(first === 'commit' ? 1 : 0);
    },
  );

  it("the application's statement_timeout does not apply to Pawl's statements", async () => {
    const engine = await postgres.newStore().open(undefined, postgres.connect({ statement_timeout: 1 }));
    await engine.sql.run('SELECT pg_sleep(0.05)');
    expect(await engine.list('', 1)).toEqual([]);
  });

  it('Pawl’s own connections copy the connection parameters of postgres.js, except the isolation level', async () => {
    const connection = {
      application_name: 'shop',
      'app.tenant': 'a b',
      default_transaction_isolation: 'serializable',
    };
    const engine = await postgresEngine({ pool: postgresJs(database.url, { connection }), schema: 'copied' });
    onTestFinished(() => engine.close());
    const settings = Object.keys(connection).map((name) => `current_setting('${name}')`);
    expect(await engine.sql.run(`SELECT ARRAY[${settings}] AS found`)).toEqual([
      { found: ['shop', 'a b', 'read committed'] },
    ]);
  });

  it.each([
    ['user', database.url.replace('postgres@', 'nobody@'), 'role "nobody" does not exist'],
    ['database', `${database.url}_not`, 'does not exist'],
    ['wish for TLS', `${database.url}?sslmode=verify-full`, 'does not support SSL'],
  ])('C5: a wrong %s fails with PAWL_STORE_UNUSABLE, which is not retryable', async (_, url, cause) => {
    const message = expect.stringMatching(`${cause}.*Check the user`);
    await expect(connect(url)).rejects.toMatchObject({
      code: 'PAWL_STORE_UNUSABLE',
      retryable: false,
      message,
    });
  });
});
