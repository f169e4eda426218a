/** A free lock from Python, through a lock server on Redis, next to redis-py's lock on Redis itself. */
import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Gateway } from '../../test/engines/gateway.ts';
import { PREVIOUS, ROOT } from '../../test/releases/release.ts';
import { CondaPackage } from '../../test/support/servers/installed-once.ts';
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { endProcess, freePort } from '../../test/support/servers/server-tools.ts';
import { urlFor } from '../distance.ts';
import { perRelease } from '../packages.ts';
import { resources, started, suite, temporaryFolder } from '../resources.ts';
import { serve } from '../service.ts';
import { pass } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';
import { compare, type Turn } from '../turns.ts';

/** All contestants run on the Python that comes with this package. */
const REDIS_PY = new CondaPackage('redis-py', '7.4');
const LOCK_PROCESS = join(import.meta.dirname, '../lock_process.py');
const FOLDER = resources.use(temporaryFolder()).path;
const [CERTIFICATE, KEY] = [join(FOLDER, 'certificate.pem'), join(FOLDER, 'key.pem')];
const COUNTED_LOCKS = 9;

interface Contestant {
  readonly url: string;
  /** The checkout or package whose `clients/python` it imports. */
  readonly folder: string;
}

await suite(haveRedis() && REDIS_PY.have(), async () => {
  createCertificate();
  const tlsPort = await freePort();
  const redis = await started(new RedisServer(), false, [
    ...['--tls-port', `${tlsPort}`, '--tls-auth-clients', 'no'],
    ...['--tls-cert-file', CERTIFICATE, '--tls-key-file', KEY],
  ]);
  for (const hasTls of [true, false]) {
    const contestants: Record<string, Contestant> = {
      ...(await perRelease(async (release) => {
        const store = `redis://127.0.0.1:${(await started(new RedisServer())).port}`;
        const flags = hasTls ? ['--tls-cert', CERTIFICATE, '--tls-key', KEY] : [];
        const { port } = await serve(release, store, undefined, flags);
        const url = `${hasTls ? 'https' : 'http'}://127.0.0.1:${port}`;
        return { url, folder: release === PREVIOUS ? release.folder : ROOT };
      })),
      'redis-py': {
        url: hasTls ? `rediss://127.0.0.1:${tlsPort}` : `redis://127.0.0.1:${redis.port}`,
        folder: ROOT,
      },
    };
    const title = `Python: a free lock ${hasTls ? 'over' : 'without'} TLS`;
    const [turns, trips] = [{}, []];
    for (const [name, contestant] of Object.entries(contestants)) {
      trips.push([name, await roundTrips(contestant)]);
      turns[name] = startProcess({ ...contestant, url: await urlFor(contestant.url) });
    }
    printTable(title, [['', 'round trips'], ...trips]);
    await compare(pass === 'distant' ? `${title}, 1 ms away` : title, turns, { warmUpMs: 3000 });
  }
});

/** Since 3.13, Python rejects the tests' certificate authority, which has no key usage. */
function createCertificate(): void {
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', KEY, '-out', CERTIFICATE];
  const subject = ['-subj', '/CN=bench', '-addext', 'subjectAltName=IP:127.0.0.1'];
  execFileSync('openssl', [...request, ...subject], { stdio: 'pipe' });
}

function startProcess({ url, folder }: Contestant): (forMs: number) => Promise<Turn> {
  const child = spawn(REDIS_PY.program('python'), [LOCK_PROCESS, url, CERTIFICATE], {
    env: { PYTHONPATH: join(folder, 'clients/python'), PYTHONDONTWRITEBYTECODE: '1' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  resources.defer(() => endProcess(child, 'SIGKILL'));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (forMs) => {
    child.stdin.write(`${forMs}\n`);
    const { done, value } = await lines.next();
    if (done) throw new Error(`The Python process for ${url} has failed.`);
    return JSON.parse(value);
  };
}

/** The round trips that Python waits for in one lock, including the handshakes of TCP and TLS. */
async function roundTrips(contestant: Contestant): Promise<number> {
  const url = new URL(contestant.url);
  const gateway = await new Gateway(Number(url.port), 2).start();
  resources.defer(() => gateway.stop());
  url.port = String(gateway.port);
  const takeTurn = startProcess({ ...contestant, url: url.href });
  const counts: number[] = [];
  while (counts.length < COUNTED_LOCKS) {
    const before = gateway.connections;
    counts.push((await gateway.roundTripsOf(() => takeTurn(0))) + gateway.connections - before);
  }
  return median(counts);
}
