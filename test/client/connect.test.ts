import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, Pool } from 'pg';
import postgres from 'postgres';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Where } from '../../src/client/connect.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { ownPool } from '../../src/engines/postgres/connection.ts';
import { hashToken } from '../../src/server/index.ts';
import { RedisFixture } from '../engines/redis/redis-fixture.ts';
import { running } from '../server/setup.ts';
import { labelled, labelOf } from '../support/labels.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-connect-'));
  for (const name of ['PAWL_SERVER', 'PAWL_SERVER_TOKEN', 'PAWL_DB']) vi.stubEnv(name, undefined);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

const engineOf = async (where?: Where) => {
  await using pawl = await connect(where);
  await pawl.withLock('x', () => {});
  return pawl.guarantees.engine;
};

describe('connect', () => {
  it('falls back to PAWL_SERVER, then PAWL_DB, and explains what to pass if neither is set', async () => {
    await expect(connect()).rejects.toThrow(/needs a connection string.*PAWL_DB or PAWL_SERVER/);
    vi.stubEnv('PAWL_DB', join(folder, 'locks.db'));
    expect(await engineOf()).toBe('sqlite');
    const { server } = await running();
    vi.stubEnv('PAWL_SERVER', `http://127.0.0.1:1,${server.url}`);
    expect(await engineOf()).toBe('memory');
  });

  it('closes the engine that it was given', async () => {
    const engine = memoryEngine();
    await engineOf(engine);
    await expect(engine.read({ keys: [], ranges: [] })).rejects.toMatchObject({ code: 'PAWL_CLOSED' });
  });

  it.skipIf(!havePostgres())(
    'leaves the application’s pool open when the client closes',
    async () => {
      const database = new PostgresDatabase();
      await database.create();
      const pool = new Pool({ connectionString: database.url });
      const sql = postgres(database.url);
      try {
        for (const client of [pool, sql]) expect(await engineOf(client)).toBe('postgres');
        expect((await pool.query('SELECT 1 AS one')).rows).toEqual([{ one: 1 }]);
        expect([...(await sql`SELECT 1 AS one`)]).toEqual([{ one: 1 }]);
      } finally {
        await pool.end();
        await sql.end();
      }
    },
    60_000,
  );

  it('copies the connection settings of a postgres.js client, and rejects unsupported ones', async () => {
    const pool = async (address: string, options = {}) => (await ownPool(postgres(address, options))).options;
    const remote = { host: 'db', port: 5433, user: 'me', password: 'x:y', database: 'app' };
    expect(await pool('postgres://me:x%3Ay@db:5433/app')).toMatchObject({ ...remote, ssl: false });
    const unchecked = { rejectUnauthorized: false };
    expect(await pool('postgres://db/app?sslmode=require')).toMatchObject({ ssl: unchecked });
    expect(await pool('postgres://db/app?sslmode=verify-full')).toMatchObject({ ssl: true });
    expect(await pool('postgres://db/app', { ssl: { ca: 'x' } })).toMatchObject({ ssl: { ca: 'x' } });
    expect(await pool('', { host: '/run/pg', port: 5433 })).toMatchObject({ host: '/run/pg', port: 5433 });
    await expect(pool('postgres://a,b/app')).rejects.toThrow(/a client with one host/);
    await expect(pool('postgres://db/app', { socket: () => {} })).rejects.toThrow(/"socket"/);
    expect(await pool('postgres://db/app', { connection: { role: 'a b' } })).toMatchObject({
      options: '-c role=a\\ b',
    });
  });

  it.skipIf(!havePostgres())(
    'negotiates TLS like a postgres.js client whose ssl option is prefer or allow',
    async () => {
      const server = new PostgresServer();
      await server.start();
      const address = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
      const usesTls = 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()';
      const expectTls = async (expected: boolean) => {
        for (const ssl of ['prefer', 'allow'] as const) {
          const sql = postgres(address, { ssl });
          const pool = await ownPool(sql);
          const client = await pool.connect();
          expect([...(await sql.unsafe(usesTls))]).toEqual([{ ssl: expected }]);
          expect((await client.query(usesTls)).rows).toEqual([{ ssl: expected }]);
          client.release();
          await pool.end();
          await sql.end();
        }
      };
      try {
        await expectTls(false);
        await server.useTls();
        await expectTls(true);
      } finally {
        await server.stop();
      }
    },
    60_000,
  );

  it.each(
    labelled(
      ([where]) => (where instanceof Client ? 'a pg Client' : labelOf(where)),
      [
        [null],
        [''],
        [5],
        [{}],
        [[]],
        [new Client()],
        [() => {}],
        ['ftp://x'],
        ['localhost:7295'],
        [['redis://x']],
        [['no address']],
      ],
    ),
  )('rejects %s, and lists what it accepts', async (_, where) => {
    const error = await connect(where as unknown as Where).catch((refused: unknown) => refused);
    expect(error).toMatchObject({
      code: 'PAWL_INVALID_ARGUMENT',
      message: expect.stringMatching(/http:\/\/|redis:/),
    });
  });

  it('names the required Node version when Node has no SQLite support', () => {
    const program = `import('pawl').then(({ connect }) => connect('locks.db')).catch(({ code, message }) => console.log(code, message))`;
    const args = ['--conditions=pawl-source', '--no-experimental-sqlite', '-e', program];
    const { stdout } = spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' });
    expect(stdout).toMatch(/^PAWL_STORE_UNUSABLE .*Use Node 26 or newer/);
  });

  it('takes the access token from PAWL_SERVER_TOKEN', async () => {
    const { server } = await running({
      auth: [
        { name: 'app', sha256: hashToken('secret'), permissions: [{ prefix: '', rights: ['acquire'] }] },
      ],
    });
    vi.stubEnv('PAWL_SERVER', server.url);
    await expect(connect()).rejects.toMatchObject({ code: 'PAWL_UNAUTHENTICATED' });
    vi.stubEnv('PAWL_SERVER_TOKEN', 'secret');
    expect(await engineOf()).toBe('memory');
  });

  it.skipIf(!haveRedis())('takes a client of either Redis driver', async () => {
    const redis = new RedisFixture();
    onTestFinished(() => redis.stop());
    await redis.server.start(true);
    for (const client of [redis.connect(), await redis.connectNodeRedis()])
      expect(await engineOf(client)).toBe('redis');
  });
});
