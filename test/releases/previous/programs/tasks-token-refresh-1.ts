{
  const client = new (await import('pg')).default.Client(process.env.DATABASE_URL);
  await client.connect();
  await client.query("CREATE TABLE credential (\n  account text PRIMARY KEY, refresh_token text, access_token text, expires_at timestamptz\n);\n");
  await client.end();
}
import { connect } from 'pawl';
import { onceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { setTimeout as sleep } from 'node:timers/promises';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const store = onceStore(process.env.DATABASE_URL);
const pawl = await connect(pool);
await pool.query("INSERT INTO credential VALUES ('ada', 'r1', 'a1', now() + interval '1 hour')");
const account = 'ada';
const provider = {
  async refresh(token: string, _options: { signal: AbortSignal }) {
    console.log('spending', token); // prints: spending r1
    return { accessToken: 'a2', refreshToken: 'r2', expiresAt: new Date(Date.now() + 3_600_000) };
  },
};
const api = { call: async (token: string) => ({ status: token === 'a2' ? 200 : 401 }) };


const tokenPool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 5,
  connectionTimeoutMillis: 60_000,
  query_timeout: 60_000,
});
tokenPool.on('error', (error) => console.error(error.message));
function accessToken(account: string) {
  const load = async () => {
    const select = 'SELECT *, expires_at > now() AS fresh FROM credential WHERE account = $1';
    const [row] = (await pool.query(select, [account])).rows;
    if (row === undefined) throw new Error(`There is no account ${account}.`);
    return row;
  };
  return pawl.singleFlight(`refresh:${account}`, {
    read: () => load().then((row) => (row.fresh ? row.access_token : undefined)),
    singleUse: {
      store,
      input: async () => (await load()).refresh_token,
      // Allow another attempt unless the provider says that the token is spent.
      didNothing: (error) => (error as { error?: string }).error !== 'invalid_grant',
    },
    async compute(oldToken) {
      const fresh = await provider.refresh(oldToken, { signal: AbortSignal.timeout(20_000) });
      const update = `UPDATE credential SET access_token = $1, refresh_token = $2, expires_at = $3
        WHERE account = $4 AND refresh_token = $5`;
      const refreshToken = fresh.refreshToken ?? oldToken;
      const values = [fresh.accessToken, refreshToken, fresh.expiresAt, account, oldToken];
      // The new tokens exist nowhere else, so keep trying if the database is restarting.
      while (!(await tokenPool.query(update, values).catch(console.error))) await sleep(1000);
      return fresh.accessToken;
    },
    waitMs: 30_000,
  });
}
const token = await accessToken(account);
let response = await api.call(token);
if (response.status === 401) {
  await pool.query(
    `UPDATE credential SET expires_at = '-infinity' WHERE account = $1 AND access_token = $2`,
    [account, token],
  );
  response = await api.call(await accessToken(account));
}

console.log(response.status, await accessToken(account)); // prints: 200 a2
await pawl.close();
await pool.end();
await store.close();
await tokenPool.end();
