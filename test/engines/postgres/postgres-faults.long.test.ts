import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../../src/client/open.ts';
import { requireAbsentStandby } from '../../support/servers/absent-standby.ts';
import { havePostgres, PostgresServer } from '../../support/servers/postgres-server.ts';
import { PATIENT } from '../expired-session-checks.ts';
import { PostgresFixture, put } from './postgres-fixture.ts';

async function start(...settings: string[]) {
  const server = new PostgresServer(settings);
  const postgres = new PostgresFixture(server);
  onTestFinished(() => postgres.stop().finally(() => server.stop()));
  await server.start();
  return { server, postgres, store: postgres.newStore() };
}

describe.skipIf(!havePostgres())('faults of Postgres', () => {
  it.each([
    ['without TLS', false],
    ['with TLS', { rejectUnauthorized: false }],
  ])(
    'L5: statements that wait for a missing synchronous standby are cancelled on the server, %s',
    async (_, ssl) => {
      const { server, postgres, store } = await start();
      if (ssl) await server.useTls();
      const engine = await store.open(undefined, postgres.connect({ application_name: 'engine', ssl }));
      await engine.openSession('s', 600_000);
      await requireAbsentStandby(store.admin, true);
      const calls = [engine.keepAlive(['s']), ...['a', 'b', 'c'].map((key) => engine.commit([put(key)]))];
      for (const { reason } of await Promise.allSettled(calls))
        expect(reason).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'indefinite' });
      const running = `SELECT query FROM pg_stat_activity WHERE application_name = 'engine' AND state <> 'idle'`;
      await expect.poll(async () => (await store.admin.query(running)).rows, PATIENT).toEqual([]);
    },
    60_000,
  );

  it('S1, S2, S9: with synchronous_commit = off, the crash of one backend loses no grant (docs/databases/postgres.md)', async () => {
    const { store } = await start('synchronous_commit = off', 'wal_writer_delay = 10s');
    const pawl = open(await store.open());
    await store.admin.query('CHECKPOINT');
    for (let i = 0; i < 40; i += 1) await pawl.withLock('x', () => {});
    const { token } = await pawl.acquire('x', { ttlMs: 600_000 });
    const backend = await store.admin.connect();
    const crashed = new Promise((resolve) => backend.on('error', resolve));
    process.kill((await backend.query('SELECT pg_backend_pid() AS pid')).rows[0].pid, 'SIGKILL');
    await crashed;
    backend.release(true);
    await sleep(500);
    await expect
      .poll(
        () =>
          store.admin.query('SELECT').then(
            () => true,
            () => false,
          ),
        PATIENT,
      )
      .toBe(true);
    const other = open(await store.open());
    expect(await other.tryAcquire('x')).toBeNull();
    expect((await other.acquire('y')).token).toBeGreaterThan(token);
    await other.close();
    await pawl.close();
  }, 60_000);
});
