import { connect } from 'pawl';
import { Pool, type PoolClient } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
await pool.query("CREATE TABLE feed (account text, cursor int); INSERT INTO feed VALUES ('ada', 0)");
const listAccountIds = async () => ['ada'];
const loadCursor = async (tx: PoolClient, id: string): Promise<number> =>
  (await tx.query('SELECT cursor FROM feed WHERE account = $1', [id])).rows[0].cursor;
const savePage = (tx: PoolClient, id: string, page: number) =>
  tx.query('UPDATE feed SET cursor = $2 WHERE account = $1', [id, page]);
const feed = {
  async nextPage(_id: string, cursor: number, _options: { signal: AbortSignal; timeoutMs: number }) {
    if (cursor === 2) void pawl.close({ drainMs: 25_000 });
    return cursor + 1;
  },
};

const options = {
  shards: () => listAccountIds(), // Pawl calls this again every second.
  onError: (error: unknown) => console.error(error),
};

await pawl.spread('accounts', options, async (lease, accountId) => {
  while (!lease.finishRequested.aborted) {
    const cursor = await lease.transaction(pool, (tx) => loadCursor(tx, accountId));
    const limits = { signal: lease.finishRequested, timeoutMs: 30_000 };
    const page = await feed.nextPage(accountId, cursor, limits);
    await lease.transaction(pool, (tx) => savePage(tx, accountId, page));
  }
});

console.log((await pool.query('SELECT * FROM feed')).rows); // prints: [ { account: 'ada', cursor: 3 } ]
await pawl.close();
await pool.end();
