import { createServer } from 'node:http';
import { accessToken, attempts, pawl, pool, profile, tokenPool } from './tokens.js';

/** With a 401, the refresh token is refused, or may be spent and its result is lost. The user must sign in again. */
const STATUS = { NO_ACCOUNT: 404, invalid_grant: 401, PAWL_ONCE_UNFINISHED: 401 };

const server = createServer(async (request, response) => {
  const send = (status, body) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  const [, account, what] = /^\/accounts\/(\w{1,64})\/(token|profile)$/.exec(request.url) ?? [];
  try {
    if (request.method === 'POST' && what === 'token') send(200, { accessToken: await accessToken(account) });
    else if (request.method === 'GET' && what === 'profile') send(200, await profile(account));
    else send(404, {});
  } catch (error) {
    console.error(error.message);
    const code = error.error ?? error.code;
    send(STATUS[code] ?? 503, { code });
  }
}).listen(process.env.PORT ?? 3000, '127.0.0.1');

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
server.close();
// A refresh that is under way stores its result first, even if its caller has left.
await pawl.close({ drainMs: 40_000 });
await pool.end();
await attempts.close();
await tokenPool.end();
