import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DatabaseSync } from 'node:sqlite';
import { bearerOf, FENCING_TOKEN, fencedFetch, nodeFence } from 'pawl/fences/http';
import { sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE page (path TEXT PRIMARY KEY, body TEXT)');
const store = sqliteFence(db);
const resource = ({ method, url }: { method?: string; url?: string }) => (method === 'GET' ? undefined : url);

const server = createServer(
  nodeFence({ store, resource }, async (request, response) => {
    let body = '';
    for await (const chunk of request) body += chunk;
    // The check again, in one step with the effect: the request may have been on its way in for long.
    const bearer = bearerOf(request.headers[FENCING_TOKEN.toLowerCase()]);
    store.transaction(String(request.url), bearer, () => {
      db.prepare('INSERT OR REPLACE INTO page VALUES (?, ?)').run(String(request.url), body);
    });
    response.end('written');
  }),
);
await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

const send = fencedFetch({ token: 7n }); // a lease of any lock
console.log((await send(`${origin}/home`, { method: 'PUT', body: 'hello' })).status);
const late = await fencedFetch({ token: 6n })(`${origin}/home`, { method: 'PUT', body: 'late' });
console.log(late.status, await late.json());
server.close();
db.close();
