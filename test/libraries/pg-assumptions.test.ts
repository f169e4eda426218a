import { errorMonitor, once } from 'node:events';
import { PGlite } from '@electric-sql/pglite';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import OldestPool from 'pg-pool-oldest';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { OpeningRelay } from '../support/opening-relay.ts';
import { plainPostgres, SHORT_TIMEOUT_MS } from './databases/plain-postgres.ts';

/*
 * What the workarounds in `src/adapters` assume about `pg`. These tests don't use Pawl. If one fails after an upgrade, search the
 * adapters for its title to find the workaround that is now wrong, or can go.
 */

const server = plainPostgres();
const TYPES = "SELECT 1::int8 AS one, ''::bytea AS bytes";

describe.skipIf(!server.have).each(Object.entries({ pg, 'the oldest pg': oldestPg }))('%s', (_, driver) => {
  async function connected(options = {}) {
    const client = new driver.Client({ connectionString: server.url(), ...options });
    await client.connect();
    onTestFinished(() => void client.on('error', () => {}).end());
    return client;
  }

  /** A client whose first statement has timed out, and goes on waiting until `unblock` is called. */
  async function timedOut() {
    const client = await connected({ query_timeout: SHORT_TIMEOUT_MS });
    const { statement, unblock } = await server.blocker();
    await expect(client.query(`BEGIN; ${statement}`)).rejects.toThrow(/^Query read timeout$/);
    return {
      client,
      async isOpenAfterwards() {
        await unblock();
        client.connectionParameters.query_timeout = 0;
        return (await client.query('SELECT now() <> statement_timestamp() AS open')).rows[0].open;
      },
    };
  }

  it("emits each query's columns and rows on the protocol connection, and then the transaction's state", async () => {
    const client = await connected();
    const heard = [];
    const { connection } = client;
    connection.prependListener('bindComplete', () => heard.push('prepared'));
    connection.prependListener('rowDescription', ({ fields }) => heard.push(fields[0].name));
    connection.prependListener('dataRow', ({ fields }) => heard.push(fields[0]));
    connection.prependListener('errorMessage', () => heard.push('error'));
    connection.prependListener('readyForQuery', ({ status }) => heard.push(status));
    await client.query("BEGIN; SELECT 'row' AS first");
    await client.query('SELECT $1::text AS second', ['value']);
    await client.query('NONSENSE').catch(() => {});
    await client.query('ROLLBACK');
    expect(heard).toEqual(['first', 'row', 'T', 'prepared', 'second', 'value', 'T', 'error', 'E', 'I']);
  });

  it('writes a queued query as soon as the one before it has ended, which bytesWritten shows', async () => {
    const client = await connected();
    const { stream } = client.connection;
    let sentBytes: number;
    client.connection.prependOnceListener('readyForQuery', () => (sentBytes = stream.bytesWritten));
    const first = client.query('SELECT 1');
    const second = client.query('SELECT 2');
    await first;
    expect(stream.bytesWritten).toBeGreaterThan(sentBytes);
    await second;
  });

  it("throws a connection's loss through the protocol connection", async () => {
    const { connection, processID } = await connected();
    const emit = connection.emit.bind(connection);
    const thrownBy = [];
    connection.emit = (event, ...args) => {
      try {
        emit(event, ...args);
      } catch {
        thrownBy.push(event);
      }
    };
    await Promise.all([
      once(connection.stream, 'close'),
      server.pool().query('SELECT pg_terminate_backend($1)', [processID]),
    ]);
    expect(thrownBy).toContain('errorMessage');
    expect(['error', 'errorMessage', 'end']).toEqual(expect.arrayContaining(thrownBy));
  });

  it.each([false, true])('passes the protocol connection to handleError (pipeline: %s)', async (pipeline) => {
    const client = await connected({ pipeline });
    const { promise, resolve } = Promise.withResolvers();
    client.query({ submit: () => new Error('not a query'), handleError: (_, wire) => resolve(wire) });
    expect(await promise).toBe(client.connection);
  });

  it('returns a custom query, and is busy until its handleError', async () => {
    const client = await connected();
    const { promise, resolve } = Promise.withResolvers();
    const query = { submit: vi.fn(() => new Error('not a query')), handleError: resolve };
    expect(client.query(query)).toBe(query);
    expect([query.submit.mock.calls.length, client.readyForQuery]).toEqual([1, false]);
    await promise;
    expect(client.readyForQuery).toBe(true);
  });

  it('drops a queued statement that times out', async () => {
    const { client, isOpenAfterwards } = await timedOut();
    await expect(client.query('ROLLBACK')).rejects.toThrow('Query read timeout');
    expect(await isOpenAfterwards()).toBe(true);
  });

  it('reads query_timeout when it queues a statement', async () => {
    const { client, isOpenAfterwards } = await timedOut();
    client.connectionParameters.query_timeout = 0;
    const rollback = client.query('ROLLBACK');
    client.connectionParameters.query_timeout = SHORT_TIMEOUT_MS;
    await expect(client.query('SELECT 1')).rejects.toThrow('Query read timeout');
    expect(await isOpenAfterwards()).toBe(false);
    await rollback;
  });

  it('lets a custom query stop its timer', async () => {
    const { client, isOpenAfterwards } = await timedOut();
    const ignore = () => {};
    const handlers = { callback: ignore, handleCommandComplete: ignore, handleReadyForQuery: ignore };
    client.query({ submit: (wire) => void wire.query('ROLLBACK'), ...handlers }).callback();
    await expect(client.query('SELECT 1')).rejects.toThrow('Query read timeout');
    expect(await isOpenAfterwards()).toBe(false);
  });

  it('returns an int8 as a string and a bytea as a Buffer', async () => {
    const { rows } = await (await connected()).query(TYPES);
    expect([rows[0].one, Buffer.isBuffer(rows[0].bytes)]).toEqual(['1', true]);
  });
});

describe.skipIf(!server.have)("pg's pool", () => {
  it('only listens for errors of idle connections, and repeats them', async () => {
    const pool = server.pool();
    const client = await pool.connect();
    expect(client.listenerCount('error')).toBe(0);
    client.release();
    client.connection.stream.destroy();
    expect((await once(pool, 'error'))[0].message).toContain('Connection terminated');
  });

  it("can emit a connection's error before its borrower resumes, and emits another when it closes", async () => {
    using relay = new OpeningRelay('postgres');
    relay.failure = { step: 'login', fault: 'ended' };
    const events = [];
    const pool = server.pool({ connectionString: await relay.urlTo(server.url()) });
    pool.on('acquire', (client) => client.on('error', ({ code }) => events.push(code ?? 'closed')));
    await pool.connect();
    events.push('resumed');
    await expect.poll(() => events).toEqual(['57P01', 'resumed', 'closed']);
  });

  it('lends connections whose error monitor can still add a listener for that error', async () => {
    const [client, listener] = [await server.pool().connect(), vi.fn()];
    onTestFinished(() => client.release());
    client.on(errorMonitor, () => client.once('error', listener));
    client.emit('error', new Error('lost'));
    expect([listener.mock.calls.length, client.listenerCount('error')]).toEqual([1, 0]);
  });

  it('lends a connection again with its transaction open', async () => {
    const pool = server.pool();
    await pool.query('BEGIN');
    await expect(pool.query('SAVEPOINT only_in_a_transaction')).resolves.toBeDefined();
  });

  it('discards a connection that a release listener has ended', async () => {
    const pool = server.pool().on('release', (_error, client) => client.end());
    (await pool.connect()).release();
    expect(pool.totalCount).toBe(0);
  });

  it.each([
    ['the current version', pg.Pool, ['acquire', 'release']],
    ['the oldest version', OldestPool, ['acquire']],
  ])('announces each loan, but its end only since 3.6: %s', async (_, Pool, expected) => {
    const pool = server.pool({ Client: pg.Client }, Pool);
    const events = [];
    for (const name of ['acquire', 'release']) pool.on(name, () => events.push(name));
    (await pool.connect()).release();
    expect(events).toEqual(expected);
  });
});

it('PGlite has other result types than pg, and fails the statement after a query object', async () => {
  await using db = await PGlite.create();
  const { rows } = await db.query(TYPES);
  expect([rows[0].one, Buffer.isBuffer(rows[0].bytes)]).toEqual([1, false]);
  await expect(db.query(Object(''))).rejects.toThrow();
  await expect(db.query('SELECT 1')).rejects.toThrow('insufficient data');
});

it('hides the key in the TLS settings that it is given', () => {
  const ssl = { cert: 'public', key: 'secret' };
  new pg.Pool({ ssl });
  expect({ ...ssl }).toEqual({ cert: 'public' });
});
