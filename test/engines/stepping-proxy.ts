import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';

/** A request that the proxy is holding back, along with everything behind it on the same connection. */
export interface HeldRequest {
  deliver(): void;
  /** Delivers the request, but breaks the connection instead of passing the response on. */
  loseResponse(): void;
  /** Breaks the connection without delivering the request. */
  lose(): void;
}

/** A TCP proxy that can stop a call at any of its requests, whatever the protocol. */
export async function steppingProxy(port: number) {
  const sockets = new Set<Socket>();
  let stop: { stepsLeft: number; onHeld(request: HeldRequest): void } | undefined;
  const listener = createServer({ noDelay: true }, (client) => {
    if (proxy.refusesConnections) return void client.destroy();
    const server = connect({ host: '127.0.0.1', port, noDelay: true });
    let respond = (chunk: Buffer): unknown => client.write(chunk);
    server.on('data', (chunk) => respond(chunk));
    client.on('data', (chunk) => {
      if (stop === undefined || --stop.stepsLeft !== 0) return void server.write(chunk);
      client.pause();
      const lose = () => client.destroy();
      const deliver = () => {
        server.write(chunk);
        client.resume();
      };
      const loseResponse = () => {
        respond = lose;
        deliver();
      };
      stop.onHeld({ deliver, loseResponse, lose });
    });
    for (const [from, to] of [
      [client, server],
      [server, client],
    ]) {
      sockets.add(from);
      from.on('error', () => {});
      from.on('close', () => {
        sockets.delete(from);
        to.end();
      });
    }
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const proxy = {
    port: listener.address().port,
    refusesConnections: false,
    get isIdle() {
      return sockets.size === 0;
    },
    /** Starts `call`, and holds its request number `step`. `held` is `undefined` if the call needs fewer requests. */
    async stopAt<T>(
      step: number,
      call: () => Promise<T>,
    ): Promise<{ held?: HeldRequest; result: Promise<T> }> {
      const reached = new Promise<HeldRequest>((onHeld) => {
        stop = { stepsLeft: step, onHeld };
      });
      const result = call();
      const held = await Promise.race([reached, Promise.allSettled([result]).then(() => undefined)]);
      stop = undefined;
      return { held, result };
    },
    close() {
      listener.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return proxy;
}
