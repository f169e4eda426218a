import { createServer } from 'node:http';
import { createPawl } from 'pawl';
import pg from 'pg';
import { migrate } from './migrate.js';

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
});
pool.on('error', (error) => console.error(error.message));

// An error ends the process before it listens. Its supervisor starts it again.
const pawl = createPawl(pool, { log: ({ level, message }) => console[level](message) });
await migrate(pawl, pool).finally(() => pawl.close());

const server = createServer(async (request, response) => {
  const send = (status, body) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  if (request.method !== 'GET' || request.url !== '/products') return send(404, {});
  try {
    send(200, (await pool.query('SELECT name, price, currency, stock FROM product ORDER BY name')).rows);
  } catch (error) {
    console.error(error.message);
    send(503, {});
  }
}).listen(process.env.PORT ?? 3000, '127.0.0.1', () => console.log('ready'));

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
server.close(() => pool.end());
