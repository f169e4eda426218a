import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { connect as connectTcp } from 'node:net';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { hashToken } from '../../src/server/index.ts';
import { client, running } from './setup.ts';

/** Certificates for these tests. The tests have their own authority, which has signed them. They are valid for 100 years. */
const path = (name: string) => fileURLToPath(new URL(`./tls/${name}.pem`, import.meta.url));
const pem = (name: string) => readFileSync(path(name), 'utf8');

const tls = { cert: pem('server'), key: pem('server-key') };
const code = (value: string) => expect.objectContaining({ code: value });

it('a client connects over TLS with the CA as PEM text or a file, and fails without it', async () => {
  const { server } = await running({ tls });
  expect(server.url).toMatch(/^https:/);
  for (const ca of [pem('ca'), path('ca')]) {
    const pawl = await client(server.url, { tls: { ca } });
    await (await pawl.acquire('x')).release();
  }
  const urls = [server.url, server.url.replace('https', 'http')];
  await Promise.all(urls.map((url) => expect(connect(url)).rejects.toThrow(code('PAWL_ENGINE_UNAVAILABLE'))));
});

it('a server closes even if a connected client never begins the TLS handshake', async () => {
  const { server } = await running({ tls });
  const silent = connectTcp(server.port, '127.0.0.1').resume();
  onTestFinished(() => void silent.destroy());
  const closed = once(silent, 'close');
  await once(silent, 'connect');
  // The server accepts connections in their order. So after this answer, it has accepted the silent one.
  expect(await askCertified(server.url, 'GET', '/v1/locks')).toMatchObject({ status: 200 });
  await server.close();
  await closed;
});

const certified = { ca: pem('ca'), cert: path('client'), key: path('client-key') };
const acquireBelow = (prefix: string) => [{ prefix, rights: ['acquire'] as const }];

it.each(['client', 'localhost', '127.0.0.1'])(
  'a client certificate gets the permissions that auth lists for its name %s',
  async (certificate) => {
    const auth = [{ name: 'billing', certificate, permissions: acquireBelow('a') }];
    const { server } = await running({ tls: { ...tls, clientCa: pem('ca') }, host: '0.0.0.0', auth });
    const url = `https://127.0.0.1:${server.port}`;
    // Connect several times, because later connections resume the TLS session of the first one.
    for (let i = 0; i < 2; i += 1) {
      const pawl = await client(url, { tls: certified });
      await (await pawl.acquire('a')).release();
      await expect(pawl.acquire('b')).rejects.toThrow(code('PAWL_FORBIDDEN'));
      expect(await askCertified(url, 'POST', '/v1/sessions')).toMatchObject({ status: 200 });
      expect(await askCertified(url, 'GET', '/v1/locks/a')).toMatchObject({ status: 403 });
    }
  },
);

it("rejects a client certificate that auth doesn't list, and names the certificate in the error", async () => {
  const auth = [{ name: 'other', certificate: 'other', permissions: acquireBelow('') }];
  const { server } = await running({ tls: { ...tls, clientCa: pem('ca') }, auth });
  const refused = { code: 'PAWL_UNAUTHENTICATED', message: expect.stringContaining('of client, ') };
  await expect(connect(server.url, { tls: certified })).rejects.toMatchObject(refused);
  const { status, body } = await askCertified(server.url, 'POST', '/v1/sessions');
  expect(status).toBe(401);
  expect(body).toMatchObject(refused);
  const without = connect(server.url, { tls: { ca: pem('ca') } });
  await expect(without).rejects.toThrow(code('PAWL_ENGINE_UNAVAILABLE'));
});

it("a server with tls.clientCa doesn't start without auth", async () => {
  const refused = running({ tls: { ...tls, clientCa: pem('ca') } });
  await expect(refused).rejects.toMatchObject({ code: 'PAWL_INVALID_ARGUMENT', parameter: 'auth' });
});

it('the access token determines the permissions of a client that also has a certificate', async () => {
  const auth = [
    { name: 'app', sha256: hashToken('t'), permissions: [{ prefix: 'a', rights: ['acquire'] as const }] },
  ];
  const { server } = await running({ tls: { ...tls, clientCa: pem('ca') }, auth });
  const pawl = await client(server.url, { tls: certified, token: 't' });
  await (await pawl.acquire('a')).release();
  await expect(pawl.acquire('b')).rejects.toThrow(code('PAWL_FORBIDDEN'));
  await expect(connect(server.url, { tls: certified, token: 'u' })).rejects.toThrow(
    code('PAWL_UNAUTHENTICATED'),
  );
});

/** Sends an HTTP request with the client's certificate. */
async function askCertified(url: string, method: string, path: string) {
  const headers = method === 'POST' ? { 'content-type': 'application/json' } : {};
  const settings = { method, headers, ca: pem('ca'), cert: pem('client'), key: pem('client-key') };
  const asking = request(url + path, settings);
  asking.end(method === 'POST' ? '{}' : undefined);
  const [answer] = (await once(asking, 'response')) as [IncomingMessage];
  return { status: answer.statusCode, body: await json(answer) };
}
