import { once } from 'node:events';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';

// sample: function hangUpSignal

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const client = get(`http://127.0.0.1:${(server.address() as AddressInfo).port}`).on('error', () => {});
const [, response] = await once(server, 'request');
const signal = hangUpSignal(response);
client.destroy();
await once(signal, 'abort');
console.log('hung up'); // prints: hung up
server.close();
