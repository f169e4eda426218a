import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CELLS } from './cells.ts';
import { pgPool } from './clients/drivers.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/** Stands for personal data in a query. */
const SECRET = 987_654_321;

describe("a job's record", () => {
  if (!postgres.have()) return it.skip('needs the server');
  beforeAll(() => postgres.start(), 600_000);
  afterAll(() => postgres.stop());
  const cells = CELLS.filter(
    ({ library, database, isInBun, lacks }) =>
      library.includes('Drizzle') && database === 'Postgres' && !isInBun && !lacks.support,
  );

  it.for(cells)('has the reason of a failed query instead of its parameters: $library', async (cell) => {
    const { address, client, db, pawl } = await setUp(postgres, cell.connect);
    const admin = await pgPool(address);
    await admin.db
      .query('ALTER TABLE invoice ADD CONSTRAINT small_total CHECK (total < 100)')
      .finally(admin.close);
    const job = (lease) => lease.transaction(db, (tx) => client.write(tx, SECRET));
    await expect(pawl.oncePer('a', { exactly: 1 }, job)).rejects.toThrow(String(SECRET));
    const { error } = (await pawl.inspect('a')).job.lastRun;
    expect(error).toContain('small_total');
    expect(error).not.toContain(SECRET);
  });
});
