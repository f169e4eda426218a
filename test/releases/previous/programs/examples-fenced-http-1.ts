import type { AddressInfo } from 'node:net';
import { DatabaseSync } from 'node:sqlite';
import { fencedFetch } from 'pawl/fences/http';
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { bearerOf, nodeFence } from 'pawl/fences/http';
import { sqliteFence } from 'pawl/fences/sqlite';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE page (path TEXT PRIMARY KEY, body TEXT)');
const savePage = (path: string, body: string) => {
  db.prepare('INSERT OR REPLACE INTO page VALUES (?, ?)').run(path, body);
};


const store = sqliteFence(db);
// Each path is a resource. Accept only one spelling, or one page could get several fences.
const resource = (request: IncomingMessage) => request.url?.match(/^\/[a-z-]{1,100}$/)?.[0];

const server = createServer(
  nodeFence({ store, resource }, async (request, response) => {
    const path = resource(request);
    // The middleware doesn't check a request that has no resource.
    if (path === undefined) return response.writeHead(404).end();
    const body = await text(request);
    const bearer = bearerOf(request.headers['fencing-token']);
    store.transaction(path, bearer, () => savePage(path, body));
    return response.end('written');
  }),
);

server.listen(0, '127.0.0.1', async () => {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/home`;
  for (const token of [7n, 6n]) {
    const { status } = await fencedFetch({ token })(url, { method: 'PUT', body: 'hello' });
    console.log(status);
    // prints: 200
    // prints: 409
  }
  const alias = await fencedFetch({ token: 6n })(`${url}?again`, { method: 'PUT', body: 'stale' });
  console.log(alias.status); // prints: 404
  server.close();
});
