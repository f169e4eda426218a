import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

/**
 * Starts a proxy for a server on this machine. It accepts each connection, but stays silent until the promise from `hold` has
 * resolved. It closes at the end of the test.
 */
export async function holdingProxy(target: number, hold: () => Promise<unknown> | undefined) {
  const clients = new Set<Socket>();
  const listener = createServer({ noDelay: true }, async (client) => {
    clients.add(client);
    client.on('error', () => {}).on('close', () => clients.delete(client));
    // Keep reading, or the proxy wouldn't notice that the client has given up.
    const early: Buffer[] = [];
    let forward = (data: Buffer): unknown => early.push(data);
    client.on('data', (data) => forward(data));
    await hold();
    if (client.destroyed) return;
    const server = connect({ host: '127.0.0.1', port: target, noDelay: true });
    forward = (data) => server.write(data);
    server.write(Buffer.concat(early));
    server.on('error', () => client.destroy()).pipe(client);
    client.on('close', () => server.destroy());
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    listener.close();
    for (const client of clients) client.destroy();
  });
  return { port: (listener.address() as AddressInfo).port, clients };
}
