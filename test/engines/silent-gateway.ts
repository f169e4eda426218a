import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** A gateway that keeps what clients send, and can forget its connections without telling either end. */
export async function silentGateway(targetPort: number) {
  const pairs = [];
  const sent: Buffer[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const pair = {
      near,
      far: connect({ port: targetPort, host: '127.0.0.1', noDelay: true }),
      isDropped: false,
    };
    pairs.push(pair);
    near.on('data', (chunk) => sent.push(chunk));
    for (const [from, to] of [
      [near, pair.far],
      [pair.far, near],
    ]) {
      from.on('error', () => {}).on('data', (chunk) => pair.isDropped || to.write(chunk));
      from.on('close', () => pair.isDropped || to.destroy());
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: server.address().port,
    sent,
    connections: () => pairs.length,
    drop() {
      for (const pair of pairs) {
        pair.isDropped = true;
        pair.far.destroy();
      }
    },
    [Symbol.dispose]() {
      for (const { near, far } of pairs) for (const socket of [near, far]) socket.destroy();
      server.close();
    },
  };
}
