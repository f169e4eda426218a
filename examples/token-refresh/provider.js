// Stands for an OAuth provider that rotates refresh tokens. Each works once, and a second use revokes the account's tokens.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const expected = new Map();

createServer(async (request, response) => {
  const { refresh_token: token } = await json(request).catch(() => ({}));
  const [account, number] = String(token).split('.');
  if (Number(number) !== (expected.get(account) ?? 0)) {
    console.log(`revoked ${account}`);
    expected.set(account, Number.NaN);
    response.writeHead(400).end(JSON.stringify({ error: 'invalid_grant' }));
    return;
  }
  const next = Number(number) + 1;
  expected.set(account, next);
  console.log(`refreshed ${account}`);
  response.end(
    JSON.stringify({ access_token: `access-${next}`, refresh_token: `${account}.${next}`, expires_in: 90 }),
  );
}).listen(process.env.PORT ?? 4000, '127.0.0.1');
