import { Pool } from 'pg';
import { open } from 'pawl';
import { postgresEngine } from 'pawl/engines/postgres';

const pool = new Pool(); // from PGHOST, PGPORT, …
const engine = await postgresEngine({ pool });
const pawl = open(engine);
await pawl.withLock('invoice:42', (lease) => console.log(`token ${lease.token}`));
await pawl.close();
await engine.close();
await pool.end();
