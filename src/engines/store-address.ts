import { existsSync } from 'node:fs';
import { InvalidArgumentError } from '../errors.ts';
import { notInstalled } from './driver.ts';
import type { Engine } from './engine.ts';

/** An engine that was opened with an address. `close` closes the engine and all connections that were opened for it. */
export interface OpenedStore {
  readonly engine: Engine;
  close(): Promise<void>;
}

const OPENERS: Readonly<Record<string, (address: string) => Promise<OpenedStore>>> = {
  postgres: openPostgres,
  postgresql: openPostgres,
  redis: openRedis,
  rediss: openRedis,
  etcd: openEtcd,
  etcds: openEtcd,
  zookeeper: openZookeeper,
};

/** The valid forms of a store's address, as text for error messages and the CLI's help. */
export const ADDRESS_FORMS =
  'a file, or postgres://…, redis://…, rediss://…, etcd://HOST:PORT,…, etcds://… or zookeeper://HOST:PORT,…/PATH';

/**
 * Opens the store with this address.
 *
 * @throws InvalidArgumentError if the address has no known form; StoreUnusableError if the driver is not installed; and what the
 * engine throws.
 */
export async function openStore(address: string): Promise<OpenedStore> {
  const scheme = schemeOf(address);
  if (scheme === undefined) {
    // The user has probably forgotten the scheme, such as `redis://`. Without this error, SQLite would create a file with that
    // name.
    if (lacksScheme(address))
      throw new InvalidArgumentError(
        'address',
        `written with its scheme, such as http://${address}`,
        address,
      );
    const { sqliteEngine } = await import('./sqlite/index.ts');
    return alone(await sqliteEngine({ path: address }));
  }
  const opener = Object.hasOwn(OPENERS, scheme) ? OPENERS[scheme] : undefined;
  if (opener === undefined)
    throw new InvalidArgumentError('address', ADDRESS_FORMS, withoutPassword(address));
  return opener(address);
}

/** Whether an address is `HOST:PORT` without a scheme. The name of a file that exists is not. */
export function lacksScheme(address: string): boolean {
  return /^[\w.-]+:\d+$/.test(address) && !existsSync(address);
}

/** The scheme of an address in lower case, such as `redis` for `redis://…`. `undefined` if the address is the path of a file. */
export function schemeOf(address: string): string | undefined {
  return /^([A-Za-z][\w+.-]*):\/\//.exec(address)?.[1]?.toLowerCase();
}

function alone(engine: Engine): OpenedStore {
  return { engine, close: () => engine.close() };
}

async function openPostgres(address: string): Promise<OpenedStore> {
  const { Pool } = (await import('pg').catch(notInstalled('pg'))).default;
  const { postgresEngine } = await import('./postgres/index.ts');
  return alone(await postgresEngine({ pool: new Pool({ connectionString: address }) }));
}

async function openRedis(address: string): Promise<OpenedStore> {
  const { Redis } = await import('ioredis').catch(notInstalled('ioredis'));
  const { redisEngine } = await import('./redis/index.ts');
  const { leaveProcess } = await import('./redis/connection.ts');
  const client = new Redis(address, { maxRetriesPerRequest: 1 });
  // Ignore connection errors here. The engine reports them to its callers.
  client.on('error', () => {});
  leaveProcess(client);
  const engine = redisEngine({ client });
  const close = async () => {
    await engine.close();
    client.disconnect();
  };
  return { engine, close };
}

async function openEtcd(address: string): Promise<OpenedStore> {
  const { scheme, user, password, hosts, path } = addressParts(address);
  const { etcdEngine } = await import('./etcd/index.ts');
  const endpoints = hosts.map((host) => `${scheme === 'etcds' ? 'https' : 'http'}://${host}`);
  const account = user === undefined ? {} : { user, password: password ?? '' };
  return alone(await etcdEngine({ endpoints, ...account, ...(path === '' ? {} : { prefix: path }) }));
}

async function openZookeeper(address: string): Promise<OpenedStore> {
  const { user, password, hosts, path, minTtlMs } = addressParts(address);
  const { zookeeperEngine } = await import('./zookeeper/index.ts');
  const connect = `${hosts.join(',')}${path === '' ? '' : `/${path}`}`;
  const auth =
    user === undefined ? {} : { auth: { scheme: 'digest', credentials: `${user}:${password ?? ''}` } };
  return alone(zookeeperEngine({ connect, ...auth, ...(minTtlMs === undefined ? {} : { minTtlMs }) }));
}

/** The parts of an address of an etcd or ZooKeeper store. */
export interface AddressParts {
  readonly scheme: string;
  readonly user: string | undefined;
  readonly password: string | undefined;
  readonly hosts: readonly string[];
  readonly path: string;
  readonly minTtlMs: number | undefined;
}

/**
 * Splits an address into its parts: `SCHEME://[USER[:PASSWORD]@]HOST:PORT[,HOST:PORT…][/PATH][?minTtlMs=N]`. The class `URL`
 * cannot read it, because it can have several hosts.
 *
 * @throws InvalidArgumentError
 */
export function addressParts(address: string): AddressParts {
  const form =
    /^(\w+):\/\/(?:([^:@/]*)(?::([^@/]*))?@)?([^/@?]+)(?:\/([^?]*))?(?:\?minTtlMs=(\d{1,9}))?$/.exec(address);
  const wrong = () => new InvalidArgumentError('address', ADDRESS_FORMS, withoutPassword(address));
  if (form === null) throw wrong();
  const [, scheme = '', user, password, list = '', path = '', minTtlMs] = form;
  const decoded = (text: string | undefined) => {
    try {
      return text === undefined ? undefined : decodeURIComponent(text);
    } catch {
      throw wrong();
    }
  };
  const hosts = list.split(',');
  if (hosts.includes('')) throw wrong();
  return {
    scheme: scheme.toLowerCase(),
    user: decoded(user),
    password: decoded(password),
    hosts,
    path: path.replace(/\/+$/, ''),
    minTtlMs: minTtlMs === undefined ? undefined : Number(minTtlMs),
  };
}

/**
 * The address without its password, for error messages. A password can contain any character. So this function may also remove
 * text that is not part of the password.
 */
export function withoutPassword(address: string): string {
  // Keep an `@` in a password of the query. It may be the one that ends the password before the host.
  const query = address.replace(/([?&]\w*password=)[^&@]*(@?)[^&]*/gi, '$1…$2');
  return query.replace(/:(?!\/\/).*@/s, ':…@');
}
