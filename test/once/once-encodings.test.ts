import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mysqlFence } from '../../src/fences/mysql/index.ts';
import { mysqlOnceStore, once, postgresOnceStore } from '../../src/once/index.ts';
import { PREVIOUS, ROOT } from '../releases/release.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { expectWarning } from '../support/warnings.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const RECEIPT = { 東: 'Zoë \\🎁 “paid”' };
const never = () => expect.unreachable();

describe.skipIf(!havePostgres())('once on Postgres', () => {
  async function inEncoding(encoding: string) {
    const database = new PostgresDatabase();
    await database.create(encoding);
    const pool = new pg.Pool({ connectionString: database.url });
    onTestFinished(() => pool.end());
    const stored = async (key: string) =>
      (await pool.query('SELECT value FROM pawl_once WHERE key = $1', [key])).rows[0].value;
    return { url: database.url, pool, store: postgresOnceStore(pool), stored };
  }

  it.each([
    ['LATIN1', RECEIPT],
    ['WIN1252', RECEIPT],
    ['EUC_TW', '丄'],
  ])(
    'U3: records a result that %s lacks characters for, and the previous release reads it',
    async (encoding, result) => {
      const { pool, store } = await inEncoding(encoding);
      expect(await once(store, 'k', () => result, REFUSE)).toEqual(result);
      expect(await once(store, 'k', never, REFUSE)).toEqual(result);
      const previous = await PREVIOUS.load('pawl/fences/once');
      expect(await previous.once(previous.postgresOnceStore(pool), 'k', never, REFUSE)).toEqual(result);
    },
  );

  it.each([
    ['UTF8', RECEIPT],
    ['SQL_ASCII', RECEIPT],
    ['LATIN1', 'Zoë'],
  ])('U1: stores a result that fits into %s without escapes', async (encoding, result) => {
    const { store, stored } = await inEncoding(encoding);
    await once(store, 'Zoë', () => result, REFUSE);
    expect(await stored('Zoë')).toBe(JSON.stringify(result));
  });

  it('returns the original of a partial result that needs escapes, even if the response to its write is lost', async () => {
    expectWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON cannot represent');
    const { store } = await inEncoding('LATIN1');
    const finish = (key, value, keepMs) =>
      store.finish(key, value, keepMs).then(() => store.finish(key, value, keepMs));
    const result = { ...RECEIPT, headers: new Map() };
    expect(await once(store, 'a', () => result, REFUSE)).toBe(result);
    expect(await once({ ...store, finish }, 'b', () => result, REFUSE)).toBe(result);
  });

  it('keeps the first result if a later one needs escapes', async () => {
    const { store } = await inEncoding('LATIN1');
    await store.finish('k', '1', undefined);
    expect(await store.finish('k', '"🎁"', undefined)).toBe('1');
  });

  it("C5: rejects a key that the database can't store as not retryable, and names the encoding", async () => {
    const { store } = await inEncoding('LATIN1');
    await expect(once(store, 'welcome-東', never, REFUSE)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      retryable: false,
      outcome: 'definite',
      message: expect.stringContaining('LATIN1'),
    });
  });

  it("names the encoding if the result has aborted the application's transaction", async () => {
    const client = await (await inEncoding('LATIN1')).pool.connect();
    const store = postgresOnceStore(client);
    const operation = () => client.query('BEGIN').then(() => RECEIPT);
    const call = once(store, 'k', operation, REFUSE).finally(() => client.release(true));
    await expect(call).rejects.toThrow('LATIN1');
  });

  it('pawl once finish records a value that the encoding lacks characters for', async () => {
    const { url, store } = await inEncoding('LATIN1');
    await store.begin('k', 'one', { runMs: 60_000, takeOver: false });
    await store.giveUp('k', 'one');
    const args = ['once', 'finish', 'k', '--run', 'one', '--value', JSON.stringify(RECEIPT), '--db', url];
    await promisify(execFile)(process.execPath, [join(ROOT, 'bin/pawl.js'), ...args]);
    expect(await once(store, 'k', never, REFUSE)).toEqual(RECEIPT);
  });
});

describe.skipIf(!haveMariadb())('on MariaDB', () => {
  const server = new MariadbServer();
  beforeAll(() => server.start(), 90_000);
  afterAll(() => server.stop());

  it.each(['latin1', 'utf8', 'ascii'])(
    'once and the fence keep any text in a %s database and connection',
    async (charset) => {
      const [admin, database] = [createPool(server.address), `in_${charset}`];
      await admin.query(`CREATE DATABASE ${database} CHARACTER SET ${charset}`).finally(() => admin.end());
      const pool = createPool({ host: '127.0.0.1', port: server.port, user: 'root', database, charset });
      onTestFinished(() => pool.end());
      const [store, fence] = [mysqlOnceStore(pool), mysqlFence()];
      await once(store, '🎁', () => RECEIPT, REFUSE);
      expect([await once(store, '🎁', never, REFUSE), await once(store, '🎀', () => 2, REFUSE)]).toEqual([
        RECEIPT,
        2,
      ]);
      await fence.transaction(pool, '🎁', 2n, () => {});
      await fence.transaction(pool, '🎀', 1n, () => {});
      await expect(fence.transaction(pool, '🎁', 1n, never)).rejects.toMatchObject({
        code: 'PAWL_STALE_TOKEN',
      });
    },
  );
});
