import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);

// sample: lease.transaction(pool

console.log((await pool.query('SELECT * FROM invoice')).rows);
await pawl.close();
await pool.end();
