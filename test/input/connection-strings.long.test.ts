import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { urlForPg } from '../../src/engines/postgres/url.ts';
import { connect } from '../../src/index.ts';
import { copyWarnings, Warnings } from '../../src/runtime/warnings.ts';
import { Bench } from '../cli/cli.ts';
import { Gateway } from '../engines/gateway.ts';
import { haveMongodb } from '../support/servers/mongodb-server.ts';
import { haveMysql } from '../support/servers/mysql-server.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import {
  pem,
  startMongodb,
  startMysql,
  startPostgres,
  startRedis,
  type TlsServer,
} from '../support/servers/tls-servers.ts';
import { MONGODB, MYSQL, POSTGRES, REDIS, type Row } from './pasted-parameters.ts';

const bench = new Bench();
let warnings: string[];

beforeEach(() => {
  warnings = [];
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => emitWarning.mockRestore());
  return copyWarnings(
    new Warnings((code, message) => code === 'PAWL_CONNECTION_STRING' && warnings.push(message)),
  );
});

function useServer(start: (folder: string) => Promise<TlsServer>): () => TlsServer {
  let server: TlsServer;
  let folder: string;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'pawl-urls-'));
    server = await start(folder);
  }, 120_000);
  afterAll(() => server.stop().finally(() => rmSync(folder, { recursive: true })));
  return () => server;
}

async function lockAt(url: string): Promise<void> {
  const pawl = await connect(url);
  await pawl.withLock('a', () => {}).finally(() => pawl.close());
}

/** Runs a command in a new process, whose default authorities include that of the servers. */
function runTrusting(url: string) {
  return bench.start(['ls', '--db', url], { NODE_EXTRA_CA_CERTS: pem('ca') }).ended;
}

/** Tries each row in the library, and in a command that creates its own client. A gateway sees whether they use TLS. */
function testRows(rows: readonly Row[], base: string, port: () => number, command = ['once', 'ls', '--db']) {
  it.for(rows)('C5: the parameters %s result in %s', async ([query, outcome, warnsAbout]) => {
    const gateway = await new Gateway(port()).start();
    onTestFinished(() => gateway.stop());
    const sent: Buffer[] = [];
    gateway.onMessage = (data) => sent.push(data);
    const url = base.replace('HOST', `127.0.0.1:${gateway.port}`) + query;

    const error = await lockAt(url).catch((thrown) => thrown);
    const { code, stderr } = await bench.run(...command, url, '--json');
    if (outcome instanceof RegExp) {
      const expected = {
        code: expect.stringMatching(/^PAWL_(INVALID_ARGUMENT|STORE_UNUSABLE)$/),
        message: expect.stringMatching(outcome),
      };
      expect(error).toMatchObject(expected);
      expect(JSON.parse(stderr).error).toMatchObject(expected);
    } else {
      expect(error).toBeUndefined();
      expect(code, stderr).toBe(0);
      expect(/pawl[_.-]/.test(Buffer.concat(sent).toString()) ? 'plain' : 'tls').toBe(outcome);
    }
    expect(warnings).toEqual(warnsAbout ? [expect.stringContaining(`"${warnsAbout}"`)] : []);
    expect(inspect([error, stderr, warnings])).not.toContain('s3cret');
  });
}

describe.skipIf(!havePostgres())('Postgres connection strings', () => {
  const server = useServer(startPostgres);
  testRows(POSTGRES, 'postgres://postgres:s3cret@HOST/postgres?', () => server().port);

  it('verifies the host name with sslrootcert=system, even in a mode of libpq that would skip it', async () => {
    const rest = `${server().port}/postgres?uselibpqcompat=true&sslmode=verify-ca&sslrootcert=system`;
    expect(await runTrusting(`postgres://postgres@127.0.0.1:${rest}`)).toMatchObject({ code: 0 });
    // This is the same loopback address, under a name that the certificate lacks.
    expect((await runTrusting(`postgres://postgres@127.1:${rest}`)).stderr).toContain('altnames');
  });

  it('leaves a connection string unchanged if pg can already use it', async () => {
    const url = 'postgres://me:a%2fb@/app?host=%2Ftmp&&options=-c+a.b=007&ssl=require&sslmode=disable#x';
    expect(await urlForPg('db', { scheme: 'postgres', url })).toBe(url);
  });
});

describe.skipIf(!haveMysql())('MySQL connection strings', () => {
  const server = useServer(startMysql);
  testRows(MYSQL, 'mysql://root@HOST/test?', () => server().port);

  it('rejects flags that the locks cannot work with', async () => {
    const url = `mysql://root@127.0.0.1:${server().port}/test?flags=-MULTI_STATEMENTS`;
    await expect(lockAt(url)).rejects.toThrow(/^The connection string .*whose flags/);
  });
});

describe.skipIf(!haveMongodb())('MongoDB connection strings', () => {
  const server = useServer(startMongodb);
  testRows(MONGODB, 'mongodb://HOST/app?directConnection=true&', () => server().port);
});

describe.skipIf(!haveRedis())('Redis connection strings', () => {
  const server = useServer(startRedis);
  const command = ['token-floor', '--from'];
  let admin: Redis;
  beforeAll(async () => {
    admin = new Redis(server().port, '127.0.0.1');
    await admin.set('pawl-fence', '1');
  });
  afterAll(() => admin.disconnect());

  testRows(REDIS, 'redis://default:s3cret@HOST?', () => server().port, command);
  testRows([['ssl=True', /"ssl".*rediss:/]], 'redis://HOST?', () => server().tlsPort, command);
  testRows(
    [['ssl_cert_reqs=none', /"ssl_cert_reqs".*NODE_EXTRA_CA_CERTS/]],
    'rediss://HOST?',
    () => server().tlsPort,
    command,
  );

  it.each([
    ['redis', 'tls=true&connectTimeout=60000', false],
    ['redis', 'tls=false', true],
    ['rediss', 'tls=false', true],
    ['rediss', 'ssl_cert_reqs=required', true],
  ])('U1: %s:// with %s connects to a trusted TLS port', async (scheme, query, warns) => {
    const { code, stderr } = await runTrusting(`${scheme}://127.0.0.1:${server().tlsPort}?${query}`);
    expect(code, stderr).toBe(0);
    expect(stderr.includes('PAWL_CONNECTION_STRING')).toBe(warns);
  });

  it('C5: rejects an empty tls, which would turn off the TLS of rediss://', async () => {
    await expect(lockAt(`rediss://127.0.0.1:${server().port}?tls=`)).rejects.toThrow('the empty "tls"');
  });

  it('U1: keeps a keyPrefix that looks like a number', async () => {
    await lockAt(`redis://127.0.0.1:${server().port}?keyPrefix=007&connectTimeout=60000`);
    expect(await admin.keys('007*')).not.toEqual([]);
  });
});

it.each(['etcd', 'zookeeper'])(
  'names an unknown parameter or impossible port in a URL for %s',
  async (scheme) => {
    await expect(connect(`${scheme}://127.0.0.1:1/app?ssl=true`)).rejects.toThrow('without "ssl"');
    await expect(connect(`${scheme}://127.0.0.1:99999`)).rejects.toThrow('port up to 65535');
  },
);
