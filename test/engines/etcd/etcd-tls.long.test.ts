import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { open } from '../../../src/client/open.ts';
import { type EtcdEngineOptions, etcdEngine } from '../../../src/engines/etcd/index.ts';
import { EtcdServer, gateway, haveEtcd } from '../../support/servers/etcd-server.ts';
import { runDocumented } from '../../support/servers/server-tools.ts';
import { seeEachOther } from '../two-clients.ts';

/**
 * Certificates of two authorities. etcd trusts only the authority of `ours`. The certificate of etcd is valid for localhost and
 * 127.0.0.1.
 */
const ours = (name: string) => fileURLToPath(new URL(`../../server/tls/${name}.pem`, import.meta.url));
const others = (name: string) => fileURLToPath(new URL(`./tls/${name}.pem`, import.meta.url));
const pem = (path: string) => readFileSync(path, 'utf8');

/** Time for starting a process and two attempts to connect, each with a limit of 1.75 s. */
const CHILD_TIMEOUT_MS = 30_000;

describe.skipIf(!haveEtcd())('etcd over TLS, where clients have to show a certificate', () => {
  const server = new EtcdServer(1, {
    cert: ours('server'),
    key: ours('server-key'),
    clientCa: ours('ca'),
  });
  beforeAll(() => server.start(), 60_000);
  afterAll(() => server.stop());

  const tls = { ca: pem(ours('ca')), cert: pem(ours('client')), key: pem(ours('client-key')) };
  const secure = () => [`https://localhost:${server.securePort(0)}`];
  const engineOn = (prefix: string, more: Partial<EtcdEngineOptions> = {}) =>
    etcdEngine({ endpoints: secure(), tls, prefix, ...more });

  it('S1, S2, L2: two clients see each other’s locks, queues and tokens', async () => {
    await seeEachOther(await engineOn('two'), await engineOn('two'));
  }, 30_000);

  it('connects to a member by an IP address that its certificate lists', async () => {
    const endpoints = [`https://127.0.0.1:${server.securePort(0)}`];
    await seeEachOther(await engineOn('by-address', { endpoints }), await engineOn('by-address'));
  }, 30_000);

  it('L1, S3: a session that is not renewed expires, and its lock goes to the waiter', async () => {
    const [lost, other] = [await engineOn('lost'), await engineOn('lost')];
    expect(await lost.openSession('s', 2000)).toBe(true);
    expect(await lost.keepAlive(['s'])).toEqual(new Set(['s']));
    const dying = open(lost);
    const pawl = open(other);
    const lease = await dying.acquire('x', { ttlMs: 2000 });
    // This is like a crash of the client: it can no longer release or renew anything.
    await lost.close();
    const next = await pawl.acquire('x', { waitMs: 15_000 });
    expect(next.token).toBeGreaterThan(lease.token);
    await expect.poll(() => other.keepAlive(['s']), { timeout: 10_000 }).toEqual(new Set());
    await dying.close().catch(() => {});
    await pawl.close();
    await other.close();
  }, 40_000);

  it('the documented program runs', () => {
    const files = { ETCD_CA: ours('ca'), ETCD_CERT: ours('client'), ETCD_KEY: ours('client-key') };
    const environment = { ETCD_ENDPOINTS: secure().join(','), ...files };
    expect(runDocumented('etcd', environment, 'engines', 'ETCD_CA')).toMatch(/^token \d+\n$/);
  }, 30_000);

  it('L5: each TLS or endpoint mistake fails with its cause and a fix, and leaves no connection open', async () => {
    const stranger = { cert: pem(others('stranger')), key: pem(others('stranger-key')) };
    const { ca, cert, key } = tls;
    const port = server.securePort(0);
    const cases: [EtcdEngineOptions, RegExp][] = [
      [{ endpoints: secure(), tls: { cert, key } }, /certificate.*tls\.ca\.$/],
      [{ endpoints: secure(), tls: { ...tls, ca: pem(others('other-ca')) } }, /certificate.*tls\.ca\.$/],
      [{ endpoints: secure(), tls: { ca } }, /alert.*--trusted-ca-file.*tls\.cert/],
      [{ endpoints: secure(), tls: { ca, ...stranger } }, /alert.*--trusted-ca-file.*tls\.cert/],
      [
        { endpoints: [`https://127.0.0.2:${port}`], tls },
        /127\.0\.0\.2 is not in the cert's list.*endpoints/,
      ],
      [{ endpoints: [`http://localhost:${port}`] }, /If etcd requires TLS, .*https:\/\//],
      [
        { endpoints: server.endpoints.map((each) => each.replace('http:', 'https:')), tls },
        /If etcd does not use TLS, .*http:\/\//,
      ],
      [{ endpoints: ['http://127.0.0.1:1'] }, /ECONNREFUSED.*members are running/],
    ];
    const [fits, ...failed] = await attempted([{ endpoints: secure(), tls }, ...cases.map(([each]) => each)]);
    expect(fits).toEqual({ opened: true });
    expect(failed).toEqual(
      cases.map(([, message]) => ({
        code: 'PAWL_ENGINE_UNAVAILABLE',
        outcome: 'definite',
        message: expect.stringMatching(message),
      })),
    );
  }, 40_000);

  it('rejects invalid PEM and mismatched keys without revealing the private key', async () => {
    const bad: [EtcdEngineOptions['tls'], string][] = [
      [{ ...tls, ca: ours('ca') }, 'tls.ca'],
      [{ ...tls, ca: '' }, 'tls.ca'],
      [{ ...tls, cert: ours('client') }, 'tls.cert'],
      [{ ...tls, key: ours('client-key') }, 'tls.key'],
      [{ ...tls, key: pem(ours('server-key')) }, 'tls.key'],
      [{ ...tls, key: tls.key.slice(0, 100) }, 'tls.key'],
      [{ ca: tls.ca, key: tls.key }, 'tls.cert'],
    ];
    for (const [settings, parameter] of bad) {
      const error = await engineOn('bad', settings === undefined ? {} : { tls: settings }).catch((e) => e);
      expect(error).toMatchObject({ code: 'PAWL_INVALID_ARGUMENT', parameter });
      expect(error.message).not.toContain(tls.key.split('\n')[1]);
    }
  });

  it('authenticates by password or client certificate, and rejects wrong or missing credentials', async () => {
    await gateway(server, 'auth/user/add', { name: 'root', password: 'secret' });
    await gateway(server, 'auth/user/grant', { user: 'root', role: 'root' });
    await gateway(server, 'auth/enable', {});
    const { token } = JSON.parse(
      await gateway(server, 'auth/authenticate', { name: 'root', password: 'secret' }),
    );
    const user = { user: 'root', password: 'secret' };
    await seeEachOther(await engineOn('users', user), await engineOn('users', user));
    const refusal = {
      code: 'PAWL_STORE_UNUSABLE',
      outcome: 'definite',
      message: expect.stringContaining('Check user and password'),
    };
    await expect(engineOn('users', { ...user, password: 'wrong' })).rejects.toMatchObject(refusal);
    await expect(engineOn('users')).rejects.toMatchObject(refusal);
    await gateway(
      server,
      'auth/user/add',
      { name: 'client', password: 'never used' },
      { authorization: token },
    );
    await gateway(server, 'auth/user/grant', { user: 'client', role: 'root' }, { authorization: token });
    await seeEachOther(await engineOn('users'), await engineOn('users', user));
  }, 30_000);
});

/**
 * Opens an engine with each of these options, in a separate process. The process ends only if nothing stays open.
 *
 * @returns the results
 */
async function attempted(options: readonly EtcdEngineOptions[]): Promise<object[]> {
  const child = fileURLToPath(new URL('./etcd-child.ts', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [child, JSON.stringify(options)], {
    timeout: CHILD_TIMEOUT_MS,
  });
  return JSON.parse(stdout);
}
