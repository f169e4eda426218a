import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MongodbReplicaSet } from './mongodb-server.ts';
import { MysqlServer } from './mysql-server.ts';
import { PostgresServer } from './postgres-server.ts';
import { RedisServer } from './redis-server.ts';
import { freePort } from './server-tools.ts';

/** The path of a test certificate or key. `ca` has signed `server` and `client`. */
export const pem = (name: string) => join(import.meta.dirname, `../../server/tls/${name}.pem`);

/** A running server that accepts connections with and without TLS. Only Redis needs a port for each. */
export interface TlsServer {
  readonly port: number;
  readonly tlsPort?: number;
  stop(): Promise<void>;
}

export async function startPostgres(): Promise<TlsServer> {
  const server = new PostgresServer(['fsync = off']);
  await server.start();
  await server.useTls();
  return server;
}

export async function startMysql({ verifiesCertificates = false } = {}): Promise<TlsServer> {
  const server = new MysqlServer([
    `--ssl-cert=${pem('server')}`,
    `--ssl-key=${pem('server-key')}`,
    ...(verifiesCertificates ? [`--ssl-ca=${pem('ca')}`] : []),
  ]);
  await server.start();
  return server;
}

/** @param folder for the file with the server's certificate and key */
export async function startMongodb(folder: string, { needsCertificate = false } = {}): Promise<TlsServer> {
  const both = join(folder, 'server-with-key.pem');
  writeFileSync(both, ['server', 'server-key'].map((name) => readFileSync(pem(name))).join('\n'));
  const set = new MongodbReplicaSet(1, [
    '--tlsMode=allowTLS',
    `--tlsCertificateKeyFile=${both}`,
    `--tlsCAFile=${pem('ca')}`,
    ...(needsCertificate ? [] : ['--tlsAllowConnectionsWithoutCertificates']),
  ]);
  await set.start();
  return { port: set.members[0].port, stop: () => set.stop() };
}

export async function startRedis({ needsCertificate = false } = {}): Promise<TlsServer> {
  const [server, tlsPort] = [new RedisServer(), await freePort()];
  await server.start(true, [
    ...['--tls-port', `${tlsPort}`, '--tls-auth-clients', needsCertificate ? 'yes' : 'no'],
    ...(needsCertificate ? ['--tls-ca-cert-file', pem('ca')] : []),
    ...['--tls-cert-file', pem('server'), '--tls-key-file', pem('server-key')],
  ]);
  return { port: server.port, tlsPort, stop: () => server.stop() };
}
