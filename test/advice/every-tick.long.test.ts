import { describe, expect, it, onTestFinished } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { warningsOf } from '../support/warnings.ts';
import { quote } from './database-setup.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const page = 'docs/tasks/every-tick.md';

/** Sets up three accounts, whose interest has been due for an hour. */
async function bank() {
  const database = await databaseFor(
    page,
    `CREATE TABLE account AS SELECT id, 0 AS balance FROM generate_series(1, 3) id;
     UPDATE next_tick SET tick = now() - interval '1 hour'`,
  );
  const errors = [];
  /** Starts an instance. @returns a function that shuts it down */
  async function start() {
    const pawl = database.newClient({ log: ({ event, code }) => event === 'jobFailed' && errors.push(code) });
    const replace = { "'pay-interest', 60_000": "'pay-interest', 1000", '3_600_000': '1000' };
    await loadSample({ page, declares: 'function payInterest', replace }, { pawl, pool: database.pool });
    const stop = () => pawl.close({ drainMs: 100 });
    onTestFinished(stop);
    return stop;
  }
  async function expectPaid(days: number) {
    await expect.poll(() => database.select('SELECT balance FROM account')).toEqual([days, days, days]);
    await expect.poll(() => database.select('SELECT tick > now() FROM next_tick')).toEqual([true]);
    expect(await database.select('SELECT sum(balance)::int FROM account')).toEqual([3 * days]);
  }
  return { ...database, errors, start, expectPaid };
}

describe.skipIf(!havePostgres())('the job that must not miss a tick', () => {
  it('pays every account once if a deployment replaces all instances during a run (docs/tasks/every-tick.md)', async () => {
    const { newClient, start, expectPaid } = await bank();
    const pawl = newClient();
    const request = await pawl.acquire('account:2');
    const oldInstances = [await start(), await start()];
    await expect.poll(() => pawl.inspect('account:2')).toMatchObject({ waiting: 1 });
    for (const stop of oldInstances) {
      await start();
      await stop();
    }
    await request.release();
    await expectPaid(1);
  });

  it('pays every account once if Postgres ends the connection during a COMMIT (docs/tasks/every-tick.md)', async () => {
    const { pool, errors, start, expectPaid } = await bank();
    // A deferred trigger runs inside the COMMIT. The client gets the same error as in a restart.
    await pool.query(`CREATE SEQUENCE commits;
      CREATE FUNCTION interrupt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF nextval('commits') = 2 THEN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(10); END IF;
        RETURN NULL;
      END $$;
      CREATE CONSTRAINT TRIGGER interrupt AFTER UPDATE ON account INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION interrupt()`);
    await start();
    await expectPaid(1);
    expect(errors).toEqual(['PAWL_WRITE_UNKNOWN']);
  });

  it.each([
    ['pays once if it checks for an earlier payment', {}, 1],
    ['pays twice if it relies on the lost lock', { 'rowCount === 0': 'false' }, 2],
  ])("after a lost lease, another lock's transaction %s (docs/fences.md)", async (_, replace, balance) => {
    const { pool, select, newClient } = await bank();
    const [first, second] = [newClient(), newClient()];
    const sample = { page, declares: 'function payInterest', replace: { ...replace, 'pawl.every': 'void ' } };
    const jobOf = (pawl) => loadSample(sample, { pawl, pool });
    let takeover: Promise<unknown>;
    async function takeOver() {
      const [{ token }] = (await second.inspect('pay-interest')).holders;
      await second.breakLock('pay-interest', { token, reason: 'stalled' });
      await second.withLock('pay-interest', { fenced: true }, await jobOf(second));
    }
    // The first holder has read which accounts are unpaid, and stalls until the second has paid them all.
    const stalledJob = await jobOf({
      async transaction(...args) {
        takeover ??= takeOver();
        await takeover;
        return first.transaction(...args);
      },
    });
    await expect(first.withLock('pay-interest', { fenced: true }, stalledJob)).rejects.toThrow();
    expect(await select('SELECT max(balance) FROM account')).toEqual([balance]);
  });

  it('pays the ticks that passed while no instance was running (docs/reference/jobs.md)', async () => {
    const { pool, start, expectPaid } = await bank();
    await pool.query(`UPDATE next_tick SET tick = tick - interval '48 hours'`);
    await Promise.all([start(), start()]);
    await expectPaid(3);
  });

  it('is overdue while an account keeps failing, and then catches up (docs/tasks/every-tick.md)', async () => {
    const { pool, newClient, start, expectPaid } = await bank();
    const warnings = warningsOf('PAWL_TICKS_NOT_ALIGNED');
    const pawl = newClient();
    await pool.query('ALTER TABLE account ADD CONSTRAINT broken CHECK (id <> 2) NOT VALID');
    await Promise.all([start(), start()]);
    await expect.poll(() => pawl.inspect('pay-interest')).toMatchObject({ job: { overdue: true } });
    await pool.query('ALTER TABLE account DROP CONSTRAINT broken');
    await expectPaid(1);
    expect(warnings).toEqual([]);
  });

  it("doesn't repeat what a scheduler has paid for the same tick (CHANGELOG.md)", async () => {
    const { pool, select, newClient, start, expectPaid } = await bank();
    const [tick] = await select('SELECT tick FROM next_tick');
    await newClient().oncePer('pay-interest', tick, async () => {
      await pool.query('INSERT INTO interest_paid VALUES ($1, 1)', [tick]);
      await pool.query('UPDATE account SET balance = 1 WHERE id = 1');
    });
    await start();
    await expectPaid(1);
  });

  it.each([
    ['repeats a restored tick despite a reset', false, 2],
    ['skips a restored tick and its database work if its row is advanced', true, 1],
  ])('%s (docs/internals/rare-cases.md)', async (_, advances, days) => {
    const { pool, newClient, start, expectPaid } = await bank();
    const table = quote('internals/rare-cases', /follows its restored `(\w+)` table/);
    // This is the state of a backup from before yesterday's run.
    await pool.query(`UPDATE next_tick SET tick = tick - interval '24 hours'`);
    await newClient().resetJob('pay-interest', { doneTick: new Date(Date.now() - 60_000) });
    if (advances) await pool.query(`UPDATE ${table} SET tick = tick + interval '24 hours'`);
    await start();
    await expectPaid(days);
  });

  it.each([
    ["doesn't pay a new account for an earlier tick if it is deployed in time", true, 0],
    ['pays a new account for an earlier tick if it is deployed late', false, 1],
  ])('%s (docs/tasks/every-tick.md)', async (_, isInTime, balance) => {
    const { pool, select, newClient, start, expectPaid } = await bank();
    if (isInTime) await start().then(() => expectPaid(1));
    await pool.query('INSERT INTO account VALUES (4, 0)');
    const [pawl, openedMs] = [newClient(), Date.now()];
    await start();
    await expect
      .poll(async () => (await pawl.inspect('pay-interest')).job?.lastSuccessMs)
      .toBeGreaterThan(openedMs);
    expect(await select('SELECT balance FROM account WHERE id = 4')).toEqual([balance]);
  });

  it('starts at the next 03:00 UTC (docs/tasks/every-tick.md)', async () => {
    const beforeMs = Date.now();
    const [tick] = await (await databaseFor(page)).select('SELECT tick FROM next_tick');
    expect(tick.toISOString()).toContain('T03:00:00.000Z');
    expect(tick.getTime()).toBeGreaterThan(beforeMs);
    expect(tick.getTime()).toBeLessThanOrEqual(Date.now() + 86_400_000);
  });
});
