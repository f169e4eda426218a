import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lockSchema } from '../../../src/engines/postgres/schema.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { PostgresFixture } from './postgres-fixture.ts';

describe.skipIf(!havePostgres())('the first use of an empty Postgres database', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  it("U4: waits for another instance that is creating the schema, despite the user's lock_timeout", async () => {
    const store = postgres.newStore();
    const other = await store.admin.connect();
    await other.query(`BEGIN; SELECT ${lockSchema(store.schema)}`);
    const opening = store.open(undefined, postgres.connect({ options: '-c lock_timeout=100' }));
    const waitsLong = `SELECT FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event = 'advisory' AND now() - query_start > '300 ms'`;
    const waited = expect.poll(async () => (await store.admin.query(waitsLong)).rowCount).toBe(1);
    await Promise.race([waited, opening]).finally(() => other.release(true));
    expect(await (await opening).list('', 1)).toEqual([]);
  });
});
