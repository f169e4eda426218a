import { connect } from 'pawl';
import { onceStore } from 'pawl/fences/once';
import { Pool } from 'pg';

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

// sample: const tokenPool
// sample: function accessToken
// sample: response.status === 401

console.log(response.status, await accessToken(account)); // prints: 200 a2
await pawl.close();
await pool.end();
await store.close();
await tokenPool.end();
