import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Pool, type PoolClient } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { MAX_TOKEN } from '../../../src/fences/index.ts';
import { postgresFence } from '../../../src/fences/postgres/index.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { expectWarning } from '../../support/warnings.ts';

describe.skipIf(!havePostgres())('fenced transactions in Postgres that end early', () => {
  const database = new PostgresDatabase();
  const fence = postgresFence();
  let pool: Pool;
  beforeAll(async () => {
    await database.create();
    pool = new Pool({ host: '127.0.0.1', port: database.port, user: 'postgres', database: database.name });
    await pool.query('CREATE TABLE written (by text)');
    await fence.migrate(pool);
  }, 60_000);
  afterAll(async () => {
    await pool.end();
  });

  it.each(['transaction', 'begin', 'fenced'])(
    "L1: a holder that is paused inside its transaction (%s) doesn't block the next holder",
    async (form) => {
      const address = database.url;
      const child = fork(join(import.meta.dirname, 'stopped-in-transaction.ts'), [address, form, form], {
        execArgv: ['--conditions=pawl-source'],
      });
      onTestFinished(() => {
        child.kill('SIGKILL');
      });
      expect(await once(child, 'message')).toContain('in the transaction');
      child.kill('SIGSTOP');
      // Postgres ends the transaction of the stopped process after a time limit. Otherwise this transaction would wait forever.
      await fence.transaction(pool, form, MAX_TOKEN, (client) =>
        client.query('INSERT INTO written VALUES ($1)', ['the next']),
      );
      child.kill('SIGCONT');
      child.send('go on');
      const [outcome] = await once(child, 'message');
      if (form === 'transaction')
        expect(outcome).toMatch(/ended before its commit.*idle-in-transaction timeout/);
      else expect(outcome).not.toBe('wrote');
      const { rows } = await pool.query('DELETE FROM written RETURNING by');
      expect(rows).toEqual([{ by: 'the next' }]);
    },
  );

  it("sets the idle timeout to the lease's remaining time, for that transaction only", async () => {
    const client = await pool.connect();
    const limit = async () => {
      const { rows } = await client.query('SHOW idle_in_transaction_session_timeout');
      return rows[0].idle_in_transaction_session_timeout;
    };
    const under = async (remainingMs: number | undefined) => {
      await fence.begin(client, 'x', { token: 1n, remainingMs });
      const limits = [await limit()];
      await client.query('COMMIT');
      await client.query('BEGIN');
      await fence.fenced(client, 'x', { token: 1n, remainingMs });
      limits.push(await limit());
      await client.query('ROLLBACK');
      return new Set(limits);
    };
    for (const [remainingMs, expected] of [
      [4321.5, '4322ms'],
      // The lease has no time left. The limit is still 1 s, so that a normal transaction can finish.
      [0, '1s'],
      [Number.POSITIVE_INFINITY, '2147483647ms'],
      // Without a lease, the fence does not know how much time is left.
      [undefined, '30s'],
      [Number.NaN, '30s'],
    ] as const) {
      expect(await under(remainingMs)).toEqual(new Set([expected]));
      expect(await limit()).toBe('0');
    }
    // If the user has set a shorter limit, the fence keeps that limit.
    await client.query("SET idle_in_transaction_session_timeout = '2min'");
    expect(await under(60_000)).toEqual(new Set(['1min']));
    expect(await under(180_000)).toEqual(new Set(['2min']));
    expect(await limit()).toBe('2min');
    client.release(true);
  });

  it.each(['BEGIN; COMMIT', 'ROLLBACK'])(
    "S7: rejects a callback's attempt to end the transaction (%s)",
    async (text) => {
      const ended = fence.transaction(pool, 'x', 1n, async (client) => {
        await client.query(text);
        await client.query('SELECT 1');
      });
      await expect(ended).rejects.toMatchObject({
        code: 'PAWL_FENCE_USAGE',
        outcome: 'definite',
        message: expect.stringContaining('may not begin or end'),
      });
      expect(pool.idleCount).toBe(pool.totalCount);
    },
  );

  it('fails the transaction without crashing the process if the connection breaks between queries', async () => {
    const seen: unknown[] = [];
    // The pool handles errors of idle connections only. So the fence must handle the errors of the connection that it uses.
    const own = new Pool({
      host: '127.0.0.1',
      port: database.port,
      user: 'postgres',
      database: database.name,
      max: 1,
    });
    own.on('error', () => {});
    const broken = fence.transaction(own, 'x', 1n, async (client: PoolClient) => {
      seen.push(client.listenerCount('error'));
      const { rows } = await client.query('SELECT pg_backend_pid() AS pid');
      const ended = new Promise((resolve) => client.once('end', resolve));
      await pool.query('SELECT pg_terminate_backend($1)', [rows[0].pid]);
      // If nobody listened to the `error` event of this connection, the test run would fail.
      await ended;
      await client.query('SELECT 1');
    });
    await expect(broken).rejects.toMatchObject({ code: 'PAWL_TRANSACTION_ENDED', retryable: true });
    for (let time = 0; time < 3; time += 1) {
      await fence.transaction(own, 'x', 1n, (client: PoolClient) => {
        seen.push(client.listenerCount('error'));
      });
    }
    // The number of listeners is always the same. So the fence has removed its own listeners.
    expect(new Set(seen).size).toBe(1);
    await own.end();
  });

  it('C5: throws the error of Postgres, and not PAWL_WRITE_UNKNOWN, if Postgres rejects the COMMIT', async () => {
    await pool.query('CREATE TABLE checked_late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
    const write = fence.transaction(pool, 'late', 1n, (tx) =>
      tx.query('INSERT INTO checked_late VALUES (1), (1)'),
    );
    await expect(write).rejects.toMatchObject({ code: '23505' });
  });

  it("recreates the fence's tables in the next transaction if they were dropped", async () => {
    expectWarning('PAWL_FENCE_TOKENS_GONE', 'dropped.token was emptied');
    const own = postgresFence({ schema: 'dropped' });
    const write = () => own.transaction(pool, 'x', 1n, () => 'written');
    for (const _ of [1, 2]) await write();
    await pool.query('DROP SCHEMA dropped CASCADE');
    expect(await write()).toBe('written');
  });
});
