import createKnex from 'knex';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { plainPostgres } from './databases/plain-postgres.ts';

/*
 * What the workarounds in `src/adapters` assume about Knex. These tests don't use Pawl. If one fails after an upgrade, search the
 * adapters for its title to find the workaround that is now wrong, or can go.
 */

const server = plainPostgres();

function open(options: object = { connection: server.url() }) {
  const db = createKnex({ client: 'pg', log: { warn() {} }, ...options });
  onTestFinished(() => db.destroy());
  return db;
}

const connectionOf = (db) => db.transaction((trx) => trx.client.acquireConnection());

describe.skipIf(!server.have)('Knex', () => {
  it("doesn't listen for the errors of a connectionPool", async () => {
    const connectionPool = server.pool().removeAllListeners('error');
    await open({ connectionPool }).transaction(async (trx) => {
      const connection = await trx.client.acquireConnection();
      expect([connectionPool, connection].map((each) => each.listenerCount('error'))).toEqual([0, 0]);
    });
  });

  it('has no connection settings with a connectionPool', () => {
    expect(open({ connectionPool: server.pool() }).client.connectionSettings).toEqual({});
  });

  it('borrows and returns connections through its client', async () => {
    const db = open();
    const spies = ['acquireConnection', 'releaseConnection'].map((name) => vi.spyOn(db.client, name));
    await db.transaction(async () => {});
    for (const spy of spies) expect(spy).toHaveBeenCalledOnce();
  });

  it.each(['its own pool', 'a connectionPool'])('replaces a disposed connection of %s', async (pool) => {
    const db = open(pool === 'a connectionPool' ? { connectionPool: server.pool() } : undefined);
    const connection = await connectionOf(db);
    expect(await connectionOf(db)).toBe(connection);
    await db.transaction(async () => Reflect.set(connection, '__knex__disposed', 'a reason'));
    expect(await connectionOf(db)).not.toBe(connection);
  });

  it('releases a connection whose ROLLBACK gets no response', async () => {
    const db = open();
    const { statement, unblock } = await server.blocker();
    const release = vi.spyOn(db.client, 'releaseConnection');
    let blocked: Promise<unknown>;
    const transaction = db.transaction(async (trx) => {
      blocked = (await trx.client.acquireConnection()).query(statement);
      throw new Error('The callback has failed.');
    });
    await expect(transaction).rejects.toThrow('has failed');
    await expect.poll(() => release.mock.calls.length).toBe(1);
    await Promise.all([unblock(), blocked]);
  });

  it('gives each transaction a client that ends with it', async () => {
    const db = open();
    const outer = await db.transaction();
    const inner = await outer.transaction();
    expect(new Set([db.client, outer.client, inner.client]).size).toBe(3);
    for (const trx of [inner, outer]) {
      await trx.commit();
      await expect(trx.raw('SELECT 1')).rejects.toThrow('Transaction query already complete');
    }
  });

  it.each([
    ['commit', 'COMMIT;', /^RELEASE /],
    ['rollback', 'ROLLBACK', /^ROLLBACK TO /],
  ])("ends a transaction with a string through its client's query: %s", async (end, text, nestedText) => {
    const outer = await open().transaction();
    const inner = await outer.transaction();
    const [ofOuter, ofInner] = [outer, inner].map(({ client }) => vi.spyOn(client, 'query'));
    await inner[end]();
    await outer[end]();
    expect(ofInner.mock.lastCall[1]).toMatch(nestedText);
    expect(ofOuter.mock.lastCall[1]).toBe(text);
  });
});
