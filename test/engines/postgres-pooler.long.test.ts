import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LocalServer } from '../../packages/lab/src/torture/servers/local-server.ts';
import { findProgram } from '../../packages/lab/src/torture/servers/programs.ts';
import { open } from '../../src/client/open.ts';
import { PATIENT } from './expired-session-checks.ts';
import { PostgresFixture, put } from './postgres-fixture.ts';
import { havePostgres, PostgresServer } from './postgres-server.ts';
import { freePort, havePackage } from './server-tools.ts';
import { seeEachOther } from './two-clients.ts';

const findPgBouncer = () => findProgram('pgbouncer', ['/usr/sbin']);

/** PgBouncer in transaction mode, with one connection to the server. */
class PgBouncer extends LocalServer {
  readonly #server: PostgresServer;

  constructor(server: PostgresServer) {
    super('PgBouncer', 'postgres');
    this.#server = server;
  }

  get log(): string {
    return readFileSync(join(this.folder, 'log'), 'utf8');
  }

  async start(): Promise<void> {
    this.port = await freePort();
    const settings = [
      '[databases]',
      `postgres = host=127.0.0.1 port=${this.#server.port} user=postgres`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${this.port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      'default_pool_size = 1',
      'logfile = log',
    ];
    writeFileSync(join(this.folder, 'ini'), settings.join('\n'));
    await this.run(findPgBouncer(), ['ini'], /process up/);
  }
}

const have = havePostgres() && havePackage('pgbouncer', () => findPgBouncer() !== undefined);

describe.skipIf(!have)('Postgres behind PgBouncer', () => {
  const server = new PostgresServer();
  const pooler = new PgBouncer(server);
  const [direct, pooled] = [new PostgresFixture(server), new PostgresFixture(pooler)];
  beforeAll(() => server.start().then(() => pooler.start()), 60_000);
  afterAll(async () => {
    for (const each of [pooled, direct, pooler, server]) await each.stop();
  });

  it('S2, L2: locks and waits work, and closing a client costs no connection to the server', async () => {
    const store = pooled.newStore();
    await seeEachOther(await store.open(), await store.open());
    for (let i = 0; i < 15; i += 1) {
      const engine = await store.open();
      const pawl = open(engine);
      await pawl.withLock('x', () => {});
      await pawl.close();
      await engine.close();
    }
    expect(pooler.log).not.toMatch(/S-0x.*closing/);
  }, 60_000);

  it('S2: free locks leave no prepared statement on the connection that all clients share', async () => {
    const store = pooled.newStore();
    for (const pawl of [open(await store.open()), open(await store.open())]) {
      for (let i = 0; i < 5; i += 1) await pawl.withLock('x', () => {});
      await pawl.close();
    }
    expect((await store.admin.query('SELECT name FROM pg_prepared_statements')).rows).toEqual([]);
  }, 60_000);

  it('L5: a statement that waits for a row too long is ended in the server', async () => {
    const store = pooled.newStore();
    const engine = await store.open();
    await engine.commit([put('x')]);
    const admin = direct.connect();
    const blocker = await admin.connect();
    await blocker.query(`BEGIN; SELECT FROM ${store.schema}.entry FOR UPDATE`);
    await expect(engine.commit([put('x')])).rejects.toMatchObject({ outcome: 'indefinite' });
    await expect
      .poll(async () => (await admin.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount, PATIENT)
      .toBe(0);
    blocker.release(true);
  }, 60_000);
});
