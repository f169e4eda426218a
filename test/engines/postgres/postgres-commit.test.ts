import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ConditionalWrite, Entry } from '../../../src/engines/engine.ts';
import { Batch } from '../../../src/engines/postgres/commit.ts';
import { functionName } from '../../../src/engines/postgres/functions.ts';
import { FORMAT } from '../../../src/engines/postgres/schema.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { aliveCheck, PostgresFixture, put, type Store } from './postgres-fixture.ts';

const randomRow = fc.record({
  key: fc.constantFrom('a', 'NULL', '{"\\,}', 'ü\0😀'),
  condition: fc.constantFrom('none', 'absent', 'present'),
  action: fc.constantFrom('check', 'put', 'delete'),
  value: fc.string({ unit: 'binary' }),
});
const randomWrite = fc.record({
  rows: fc.uniqueArray(randomRow, { selector: ({ key }) => key, maxLength: 3 }),
  alive: fc.constantFrom<string[]>([], ['live'], ['live'], ['live', 'ended']),
});

/** Runs a commit, and then the query `sql` in the same transaction. @returns the rows of the query */
async function afterCommit({ admin, schema }: Store, write: ConditionalWrite, sql: string) {
  const client = await admin.connect();
  try {
    const { values } = new Batch([write]);
    await client.query('BEGIN');
    await client.query(
      `SELECT ${functionName(schema, FORMAT, 'commit')}(${values.map((_, i) => `$${i + 1}`)})`,
      values,
    );
    return (await client.query(sql)).rows;
  } finally {
    client.release(true);
  }
}

describe.skipIf(!havePostgres())('a commit in Postgres', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  it('S1, S2, S3: a random batch has the same effect as its writes one after another', async () => {
    const engine = await postgres.newStore().open();
    await engine.openSession('live', 600_000);
    const stored = async () =>
      new Map<string, Entry>((await engine.list('', 10)).map((entry) => [entry.key, entry]));
    const holds = fc.property(fc.array(randomWrite, { maxLength: 5 }), async (drawn) => {
      const model = await stored();
      const writes = drawn.map(({ rows, alive }) => ({
        ...aliveCheck(...alive),
        conditions: rows
          .filter(({ condition }) => condition !== 'none')
          .map(({ key, condition }) => ({
            key,
            version: condition === 'absent' ? null : (model.get(key)?.version ?? 2n ** 62n),
          })),
        puts: rows.filter(({ action }) => action === 'put'),
        deletes: rows.filter(({ action }) => action === 'delete').map(({ key }) => key),
      }));
      const results = await engine.commit(writes);
      for (const [i, { conditions, alive, puts, deletes }] of writes.entries()) {
        const result = results[i];
        const keys = conditions
          .filter(({ key, version }) => (model.get(key)?.version ?? null) !== version)
          .map(({ key }) => key);
        if (alive.includes('ended')) expect(result).toEqual({ kind: 'sessionsEnded', sessions: ['ended'] });
        else
          expect(result).toMatchObject(keys.length > 0 ? { kind: 'conflict', keys } : { kind: 'committed' });
        if (result?.kind !== 'committed') continue;
        for (const { key, value } of puts) {
          expect(result.version).toBeGreaterThan(model.get(key)?.version ?? 0n);
          model.set(key, { key, value, version: result.version });
        }
        for (const key of deletes) model.delete(key);
      }
      expect(await stored()).toEqual(model);
    });
    await fc.assert(holds);
  });

  it.each([
    ['a put waits', put('x'), 'on'],
    ['a put with a delete waits', { ...put('x'), deletes: ['y'] }, 'on'],
    ['a delete does not wait', { ...aliveCheck(), deletes: ['x'] }, 'off'],
  ])('S9: %s for the disk', async (_, write, setting) => {
    const store = postgres.newStore();
    await store.open();
    expect(await afterCommit(store, write, 'SHOW synchronous_commit')).toEqual([
      { synchronous_commit: setting },
    ]);
  });

  it('L4: uses the indexes even if the tables are nearly empty, because its plans stay when the tables grow', async () => {
    const store = postgres.newStore();
    const engine = await store.open();
    await engine.openSession('live', 600_000);
    await engine.commit([put('y')]);
    await store.admin.query(`ANALYZE ${store.schema}.entry, ${store.schema}.session`);
    const write = { ...put('x', 'live'), conditions: [{ key: 'z', version: null }], deletes: ['y'] };
    const scanned = 'SELECT relname FROM pg_stat_xact_user_tables WHERE seq_scan > 0';
    expect(await afterCommit(store, write, scanned)).toEqual([{ relname: 'meta' }]);
  });
});
