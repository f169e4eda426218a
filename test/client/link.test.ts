import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { RemoteService } from '../../src/client/remote/remote-service.ts';
import { SocketDialer } from '../../src/client/remote/socket-dialer.ts';
import { memoryGuarantees } from '../../src/engines/memory/index.ts';
import type { Closing, Transport } from '../../src/protocol/transport.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { loopback } from '../support/loopback.ts';

const HELLO = JSON.stringify([
  {
    event: 'hello',
    protocol: 2,
    guarantees: memoryGuarantees,
    limits: { frameBytes: 65_536, messagesPerFrame: 1000, requestsInFlight: 1000 },
  },
]);

/** Simulates the servers. The test itself sends their responses. */
class Servers {
  readonly time = new SimulatedTime();
  readonly ends: {
    readonly url: string;
    readonly frames: string[];
    readonly near: Transport;
    readonly far: Transport;
  }[] = [];
  readonly closings: Closing[] = [];
  readonly service: RemoteService;

  constructor(...urls: string[]) {
    const dial = async (url: string) => {
      const [near, far] = loopback();
      const frames: string[] = [];
      far.start({
        onFrame: (frame) => frames.push(frame),
        onClose: (closing) => this.closings.push(closing),
      });
      this.ends.push({ url, frames, near, far });
      return near;
    };
    this.service = new RemoteService({ urls, dialer: { dial }, clock: this.time.clock() });
    onTestFinished(() => this.service.close());
  }

  /** The newest connection between the client and a server. */
  get end() {
    const end = this.ends.at(-1);
    if (end === undefined) throw new Error('Nobody has connected.');
    return end;
  }

  async greet(): Promise<void> {
    await this.time.advance(1);
    this.end.far.send(HELLO);
    await this.time.advance(1);
  }
}

describe('a client’s connection to a lock server', () => {
  it('L5: throws when the guarantees are read before the server’s hello', async () => {
    const servers = new Servers('a');
    expect(() => servers.service.guarantees).toThrow(
      expect.objectContaining({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'definite' }),
    );
    const ready = servers.service.ready();
    await servers.greet();
    await ready;
    expect(servers.service.guarantees).toEqual(memoryGuarantees);
  });

  it('rejects calls after close, and sends nothing to a server whose hello arrives later', async () => {
    const servers = new Servers('a');
    await servers.time.advance(1);
    const { service } = servers;
    const asked = service.ask({ method: 'inspect', name: 'x' }).catch((error: unknown) => error);
    await service.close();
    expect(await asked).toMatchObject({ code: 'PAWL_CLOSED' });
    await expect(service.ask({ method: 'inspect', name: 'x' })).rejects.toMatchObject({
      code: 'PAWL_CLOSED',
    });
    await servers.greet();
    expect(servers.end.frames).toEqual([]);
    expect(servers.closings).toEqual([{ code: 1000, reason: '' }]);
    await servers.time.advance(10_000);
    expect(servers.ends).toHaveLength(1);
  });

  it.each([
    ['the token has expired', 'the token has expired'],
    ['', 'it closed the connection'],
  ])(
    'C5: fails pending calls and does not reconnect when it is closed as unauthenticated (reason %j)',
    async (reason, said) => {
      const servers = new Servers('a');
      await servers.greet();
      const asked = servers.service.ask({ method: 'inspect', name: 'x' }).catch((error: unknown) => error);
      await servers.time.advance(1);
      servers.end.far.close(4401, reason);
      await servers.time.advance(1);
      expect(await asked).toMatchObject({
        code: 'PAWL_UNAUTHENTICATED',
        message: expect.stringContaining(said),
      });
      await servers.time.advance(10_000);
      expect(servers.ends).toHaveLength(1);
    },
  );

  it('S5: reports sent calls as indefinite and unsent ones as definite when authentication fails on reconnect', async () => {
    const servers = new Servers('a');
    await servers.greet();
    const failure = (name: string) =>
      servers.service
        .ask({ method: 'release', session: 's', request: name, grants: [{ name, token: 1n }], forget: false })
        .catch((error: unknown) => error);
    const sent = failure('sent');
    await servers.time.advance(1);
    servers.end.far.cut();
    await servers.time.advance(1);
    const unsent = failure('unsent');
    for (let i = 0; i < 40 && servers.ends.length < 2; i += 1) await servers.time.advance(100);
    servers.end.far.close(4401, 'the token has expired');
    await servers.time.advance(1);
    expect(await sent).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'indefinite' });
    expect(await unsent).toMatchObject({ code: 'PAWL_UNAUTHENTICATED', outcome: 'definite' });
  });

  it('S2: ignores a late response from the previous server whose ID matches a new call', async () => {
    const servers = new Servers('a', 'b');
    await servers.greet();
    const ask = (request: string) =>
      servers.service
        .ask({ method: 'position', session: 's', request, name: 'x' })
        .catch((error: unknown) => error);
    const first = ask('first');
    await servers.time.advance(1);
    const { end } = servers;
    end.far.send(JSON.stringify([{ event: 'goaway' }]));
    await servers.time.advance(1);
    // Closing a connection takes time. Frames on their way still arrive.
    end.near.close = () => {};
    await servers.greet();
    expect(await first).toMatchObject({ outcome: 'indefinite' });
    const second = ask('second');
    await servers.time.advance(1);
    const [{ id }] = JSON.parse(servers.end.frames.at(-1) ?? '[]');
    end.far.send(JSON.stringify([{ id, result: 1 }]));
    await servers.time.advance(1);
    servers.end.far.send(JSON.stringify([{ id, result: 2 }]));
    expect(await second).toBe(2);
  });

  it.each([['{"not":"a list"}'], ['[{"event":"hello"}]'], ['no JSON']])(
    'switches to the next server and retries the call after the invalid frame %s',
    async (frame) => {
      const servers = new Servers('a', 'b');
      const asked = servers.service.ask({ method: 'position', session: 's', request: 'r', name: 'x' });
      await servers.time.advance(1);
      servers.end.far.send(frame);
      for (let i = 0; i < 40 && servers.ends.length < 2; i += 1) await servers.time.advance(100);
      expect(servers.ends.map(({ url }) => url)).toEqual(['a', 'b']);
      await servers.greet();
      const [sent] = JSON.parse(servers.end.frames[0] ?? '[]');
      expect(sent).toMatchObject({ method: 'position' });
      servers.end.far.send(JSON.stringify([{ id: sent.id, result: 3 }]));
      expect(await asked).toBe(3);
    },
  );

  it('skips an unknown event and delivers the next one', async () => {
    const servers = new Servers('a');
    await servers.greet();
    const heard: unknown[] = [];
    servers.service.listen('s', (event) => heard.push(event));
    await servers.time.advance(1);
    servers.end.far.send(
      JSON.stringify([
        { event: 'promoted', session: 's' },
        {
          event: 'session',
          session: 's',
          change: { kind: 'broken', request: 'r', name: 'x', reason: 'why' },
        },
      ]),
    );
    await servers.time.advance(1);
    expect(heard).toEqual([{ kind: 'broken', request: 'r', name: 'x', reason: 'why' }]);
  });

  it.each([
    [401, 'PAWL_UNAUTHENTICATED'],
    [403, 'PAWL_FORBIDDEN'],
    [503, 'PAWL_ENGINE_UNAVAILABLE'],
  ])('C5: maps the handshake status %d to %s', async (status, code) => {
    const server = createServer();
    server.on('upgrade', (_request, socket) => socket.end(`HTTP/1.1 ${status} No\r\n\r\n`));
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    onTestFinished(() => {
      server.close();
    });
    const { port } = server.address() as AddressInfo;
    await expect(new SocketDialer(undefined).dial(`ws://127.0.0.1:${port}`)).rejects.toMatchObject({ code });
  });
});

it('C8: close() gives up a handshake that a silent server never completes', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const urls = [`ws://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const clock = new SimulatedTime().clock();
  const service = new RemoteService({ urls, dialer: new SocketDialer(undefined), clock });
  const [, socket] = await once(server, 'upgrade');
  onTestFinished(() => void socket.destroy());
  await service.close();
  await expect.poll(() => String(service.lastFailure)).toContain('closed before');
});
