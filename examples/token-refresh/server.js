import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';
import { postgresOnceStore } from 'pawl/fences/once';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
const attempts = postgresOnceStore(pool);

async function credentialOf(account) {
  const text = `SELECT *, expires_at > now() + interval '30 s' AS is_fresh FROM credential WHERE account = $1`;
  const [row] = (await pool.query(text, [account])).rows;
  if (row === undefined) throw Object.assign(new Error(`No account ${account}.`), { code: 'NO_ACCOUNT' });
  return row;
}

async function refresh(account, refreshToken) {
  const answer = await fetch(process.env.PROVIDER_URL, {
    method: 'POST',
    body: JSON.stringify({ refresh_token: refreshToken }),
    signal: AbortSignal.timeout(30_000),
  });
  if (!answer.ok) throw new Error(`The provider answered ${answer.status}.`);
  const tokens = await answer.json();

  console.log(`the provider has answered for ${account}`);
  // Gives you the time to pause this process at the worst moment.
  await sleep(Number(process.env.WORK_MS ?? 0));

  // No fence: even if the lease is lost, these tokens are the only valid ones. The condition keeps those of a newer sign-in.
  await pool.query(
    `UPDATE credential SET refresh_token = $3, access_token = $4, expires_at = now() + $5 * interval '1 s'
     WHERE account = $1 AND refresh_token = $2`,
    [account, refreshToken, tokens.refresh_token, tokens.access_token, tokens.expires_in],
  );
  return tokens.access_token;
}

function accessToken(account) {
  return pawl.singleFlight(`refresh:${account}`, {
    async read() {
      const row = await credentialOf(account);
      return row.is_fresh ? row.access_token : undefined;
    },
    singleUse: {
      store: attempts,
      input: async () => (await credentialOf(account)).refresh_token,
      // The request never left, so the refresh token is still valid.
      didNothing: (error) => ['ECONNREFUSED', 'ENOTFOUND'].includes(error.cause?.code),
      runMs: Number(process.env.RUN_MS ?? 60_000),
    },
    compute: (refreshToken) => refresh(account, refreshToken),
    ttlMs: 5000,
    waitMs: 30_000,
  });
}

/** After `PAWL_ONCE_UNFINISHED`, the refresh token may be spent and its result is lost. The user must sign in again. */
const STATUS = { NO_ACCOUNT: 404, PAWL_ONCE_UNFINISHED: 401 };

const server = createServer(async (request, response) => {
  const send = (status, body) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  const account = /^\/accounts\/(\w{1,64})\/token$/.exec(request.url)?.[1];
  if (request.method !== 'POST' || account === undefined) return send(404, {});
  try {
    send(200, { accessToken: await accessToken(account) });
  } catch (error) {
    console.error(error.message);
    send(STATUS[error.code] ?? 503, { code: error.code });
  }
}).listen(process.env.PORT ?? 3000, '127.0.0.1');

process.once('SIGTERM', () => {
  // A refresh that is under way must store its result first.
  server.close(async () => {
    await pawl.close();
    await pool.end();
  });
});
