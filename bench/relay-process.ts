/** Forwards TCP connections to the port in its argument, and holds each request back for 1 ms. It sends its own port to its parent. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';

const DELAY_MS = 1;
/** Timers only count whole milliseconds, and spinning would take a core from the contestants. So it naps between turns of its loop. */
const NAP_MS = 0.15;
/** How much later than asked a nap usually ends. */
const OVERSLEEP_MS = 0.06;

const never = new Int32Array(new SharedArrayBuffer(4));
const held: { readonly to: Socket; readonly bytes: Buffer; readonly dueMs: number }[] = [];

async function deliver(): Promise<void> {
  while (held.length > 0) {
    const leftMs = held[0].dueMs - performance.now();
    if (leftMs > OVERSLEEP_MS) {
      await setImmediate();
      Atomics.wait(never, 0, 0, Math.min(NAP_MS, held[0].dueMs - performance.now() - OVERSLEEP_MS));
    } else {
      const { to, bytes } = held.shift();
      to.write(bytes);
    }
  }
}

const relay = createServer({ noDelay: true }, (client) => {
  const server = connect({ host: '127.0.0.1', port: Number(process.argv[2]), noDelay: true });
  client.on('data', (bytes: Buffer) => {
    if (held.push({ to: server, bytes, dueMs: performance.now() + DELAY_MS }) === 1) void deliver();
  });
  server.pipe(client);
  client.on('error', () => {}).on('close', () => server.destroy());
  server.on('error', () => {}).on('close', () => client.destroy());
});
relay.listen(0, '127.0.0.1', () => process.send((relay.address() as AddressInfo).port));
process.on('disconnect', () => process.exit());
