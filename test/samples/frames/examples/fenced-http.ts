import type { AddressInfo } from 'node:net';
import { DatabaseSync } from 'node:sqlite';
import { fencedFetch } from 'pawl/fences/http';

const db = new DatabaseSync(':memory:');
db.exec('CREATE TABLE page (path TEXT PRIMARY KEY, body TEXT)');
const savePage = (path: string, body: string) => {
  db.prepare('INSERT OR REPLACE INTO page VALUES (?, ?)').run(path, body);
};

// sample: nodeFence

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
