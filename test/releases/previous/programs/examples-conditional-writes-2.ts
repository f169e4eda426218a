import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { httpResource, updateIfUnchanged } from 'pawl/fences/conditional';

const versions = ['{"balance":100}'];
const server = createServer(async (request, response) => {
  const body = await text(request);
  const etag = `"${versions.length}"`;
  if (request.method === 'PUT') {
    if (request.headers['if-match'] === etag) versions.push(body);
    else response.statusCode = 412;
  }
  response.setHeader('etag', etag).end(versions.at(-1));
  // Another writer gets in between the first read and its write.
  if (versions.length === 1) versions.push('{"balance":101}');
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/account`;


await updateIfUnchanged(httpResource(url), (current) => {
  const account = current ? JSON.parse(current.body) : { balance: 0 };
  account.balance += 50;
  account.writeId = crypto.randomUUID();
  return { body: JSON.stringify(account), type: 'application/json' };
});

console.log(JSON.parse(versions.at(-1) ?? '').balance); // prints: 151
server.close();
