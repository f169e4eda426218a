import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const HOUR_MS = 3_600_000;

/** A store with one fresh record, and `count` expired ones whose column `run` has this value. */
async function withRecords(count: number, run: string) {
  const database = new PostgresDatabase();
  await database.create();
  // The cleanup only splits its work if there is a timeout.
  const client = new pg.Client({ connectionString: database.url, statement_timeout: HOUR_MS });
  await client.connect();
  onTestFinished(() => client.end());
  const store = postgresOnceStore(client);
  await once(store, 'fresh', () => 1, { onCrash: 'refuse' });
  await client.query(
    "INSERT INTO pawl_once SELECT md5(n::text) || 'É', $1, 1, 1, '1', 1 FROM generate_series(1, $2::int) n",
    [run, count],
  );
  const remaining = async () =>
    (await client.query('SELECT count(*)::int FROM pawl_once WHERE until = 1')).rows[0].count;
  return { client, store, remaining };
}

describe.skipIf(!havePostgres())('the cleanup of once on Postgres', () => {
  it.each([
    ['deleteOlderThan', (store) => store.deleteOlderThan(HOUR_MS)],
    ['deleteExpired', (store) => store.deleteExpired()],
  ])(
    '%s keeps its progress if a statement is canceled, and the next call does the rest',
    async (_, clean) => {
      const { client, store, remaining } = await withRecords(12_000, '@1');
      // This fails in the same way as a `statement_timeout`, without depending on the machine's speed.
      await client.query(`CREATE FUNCTION cancel() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE query_canceled; END';
      CREATE TRIGGER cancel BEFORE DELETE ON pawl_once.pawl_once FOR EACH ROW WHEN (old.key > 'f') EXECUTE FUNCTION cancel()`);
      await expect(clean(store)).rejects.toMatchObject({ code: '57014' });
      expect(await remaining()).toBeLessThan(12_000);
      await client.query('DROP FUNCTION cancel CASCADE');
      await clean(store);
      expect((await client.query('SELECT key FROM pawl_once ORDER BY key')).rows).toEqual([
        { key: '' },
        { key: 'fresh' },
      ]);
    },
  );

  it.each([9999, 10_000])('counts the deleted records of all batches, with %i old ones', async (count) => {
    const { store, remaining } = await withRecords(count, '@1');
    expect([await store.deleteOlderThan(HOUR_MS), await remaining()]).toEqual([count, 0]);
  });

  it('U2: counts the age of records without a finish time from the first cleanup, in every batch', async () => {
    const { client, store } = await withRecords(12_000, 'earlier');
    expect(await store.deleteOlderThan(HOUR_MS)).toBe(0);
    expect((await client.query("SELECT FROM pawl_once WHERE run = 'earlier'")).rowCount).toBe(0);
    expect(await store.deleteOlderThan(0)).toBe(12_001);
  });

  it("U1: is part of the application's transaction if one is open", async () => {
    const { client, store, remaining } = await withRecords(6000, 'earlier');
    await client.query('BEGIN');
    expect(await store.deleteOlderThan(0)).toBe(6001);
    await client.query('ROLLBACK');
    expect(await remaining()).toBe(6000);
  });
});
