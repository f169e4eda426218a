/** How a busy client shares its commits among its connections to Postgres. */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { fastCommit } from '../../../src/engines/postgres/fast-commit.ts';
import { connect } from '../../../src/index.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { Gateway } from '../gateway.ts';
import { PostgresFixture } from './postgres-fixture.ts';

describe.skipIf(!havePostgres())('many callers of free locks on Postgres', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  async function start() {
    const gateway = await new Gateway(database.port).start();
    onTestFinished(() => gateway.stop());
    const store = postgres.newStore();
    const engine = await store.open(undefined, postgres.connect({ port: gateway.port, max: 10 }));
    const pawl = await connect(engine, { defaults: { ttlMs: 600_000 }, log() {} });
    onTestFinished(() => pawl.close({ drainMs: 0 }));
    /** The callbacks take different times, so that grants and releases meet in one batch. */
    const takeLocks = (callers: number, rounds: number) =>
      Promise.all(
        Array.from({ length: callers }, async (_, caller) => {
          for (let round = 0; round < rounds; round += 1)
            await pawl.withLock(`${callers}:${caller}:${round}`, () => sleep((caller + round) % 4));
        }),
      );
    return { ...store, gateway, engine, pawl, takeLocks };
  }

  it.each([64, 200])(
    '%i of them use the fast commit, although their grants and releases mix',
    async (callers) => {
      const { engine, takeLocks } = await start();
      await takeLocks(callers, 5);
      const commit = vi.spyOn(engine, 'commit');
      await takeLocks(callers + 1, 20);
      const general = commit.mock.calls.filter(([batch]) => fastCommit(batch) === undefined);
      expect(general.length).toBeLessThan(commit.mock.calls.length / 10);
    },
  );

  it.each([1, 2])('C10: keep getting locks on %i open connections while new ones hang', async (open) => {
    const { gateway, engine, takeLocks } = await start();
    await takeLocks(1, 1);
    // Renewals keep a connection for themselves, which they would otherwise take from these.
    await engine.keepAlive(['nobody']);
    await Promise.all(Array.from({ length: open }, () => engine.sql.run('SELECT pg_sleep(0.05)')));
    gateway.hangsNewConnections = true;
    // A call that waited for a new connection would fail with its timeout.
    await takeLocks(8, 100);
  });

  it('C10: leave a connection for reads and one for renewals while all of their commits wait', async () => {
    const { admin, schema, engine, pawl, takeLocks } = await start();
    await takeLocks(200, 3);
    await engine.openSession('holder', 600_000);
    const blocker = await admin.connect();
    onTestFinished(() => blocker.release(true));
    await blocker.query(`BEGIN; LOCK TABLE ${schema}.entry IN SHARE MODE`);
    const calls = takeLocks(500, 1);
    const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    await expect.poll(async () => (await admin.query(waiting)).rowCount).toBe(3);
    expect((await pawl.inspect('other')).holders).toEqual([]);
    expect(await engine.keepAlive(['holder'])).toEqual(new Set(['holder']));
    await blocker.query('COMMIT');
    await calls;
  });
});
