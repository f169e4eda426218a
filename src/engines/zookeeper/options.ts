import type { ConnectionOptions } from 'node:tls';
import { InvalidArgumentError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { readCertificates } from '../../input/keys.ts';
import { type Clock, systemClock } from '../../runtime/clock.ts';
import { ZOOKEEPER_MIN_TTL_MS } from '../guarantees.ts';
import type { Acl } from './protocol.ts';
import { type Access, parseConnect, Servers } from './servers.ts';

const DEFAULT_MAX_SESSIONS = 1000;
const DEFAULT_PATH = '/pawl';
const ALL_PERMISSIONS = 31;

/** Options for `zookeeperEngine`. */
export interface ZooKeeperEngineOptions {
  /**
   * The connection string, which lists the servers and the path under which Pawl stores its data: `host:port,host:port/path`. The
   * default port is 2181, and the default path is `/pawl`.
   */
  readonly connect: string;
  /** The credentials for ZooKeeper, such as `{ scheme: 'digest', credentials: 'user:password' }`. */
  readonly auth?: { readonly scheme: string; readonly credentials: string };
  /**
   * Who may read and change Pawl's data in ZooKeeper. Default: clients with the same `auth`, or everybody if `auth` is not set.
   */
  readonly acl?: readonly Acl[];
  /** Set this to encrypt the connections. It takes the options of Node's `node:tls` module. */
  readonly tls?: ConnectionOptions;
  /**
   * The shortest session timeout that the servers allow, in ms. Set it to the servers' `minSessionTimeout`, which is twice their
   * `tickTime` unless configured otherwise. Default: 4000.
   */
  readonly minTtlMs?: number;
  /**
   * The maximum number of sessions that this engine keeps alive. Each session needs its own connection, so also check the
   * servers' `maxClientCnxns` setting. Default: 1000.
   */
  readonly maxSessions?: number;
  /** Set this if your application only inspects locks. The engine then creates nothing. Default: `false`. */
  readonly readOnly?: boolean;
  /** The clock for this process's timers and timeouts. Default: the system clock. */
  readonly clock?: Clock;
}

export interface CheckedOptions {
  readonly access: Access;
  readonly root: string;
  readonly acl: readonly Acl[];
  readonly minTtlMs: number;
  readonly maxSessions: number;
  readonly readOnly: boolean;
  readonly clock: Clock;
}

/** Checks the options, and adds the defaults. @throws InvalidArgumentError */
export function readZooKeeperOptions(options: ZooKeeperEngineOptions): CheckedOptions {
  checkOptions(options, {
    connect: 1,
    auth: 1,
    acl: 1,
    tls: 1,
    minTtlMs: 1,
    maxSessions: 1,
    readOnly: 'boolean',
    clock: 'object',
  });
  const { connect, auth, acl, tls, readOnly = false, clock = systemClock } = options;
  const { minTtlMs = ZOOKEEPER_MIN_TTL_MS, maxSessions = DEFAULT_MAX_SESSIONS } = options;
  const { servers, path = DEFAULT_PATH } = parseConnect(connect);
  if (auth !== undefined && !(isText(auth?.scheme) && isText(auth.credentials))) {
    throw new InvalidArgumentError('auth', '{ scheme, credentials }, both strings that are not empty', auth);
  }
  if (acl !== undefined && !(Array.isArray(acl) && acl.length > 0 && acl.every(isAcl))) {
    throw new InvalidArgumentError('acl', 'a list of { permissions: 1 to 31, scheme, id }', acl);
  }
  if (tls !== undefined && (typeof tls !== 'object' || tls === null)) {
    throw new InvalidArgumentError('tls', 'an object of options', tls);
  }
  for (const ca of [tls?.ca ?? []].flat()) readCertificates('tls.ca', Buffer.from(ca));
  checkCount('minTtlMs', minTtlMs);
  checkCount('maxSessions', maxSessions);
  const own = auth === undefined ? { scheme: 'world', id: 'anyone' } : { scheme: 'auth', id: '' };
  return {
    access: { servers: new Servers(servers), tls, auth },
    root: path,
    acl: acl ?? [{ permissions: ALL_PERMISSIONS, ...own }],
    minTtlMs,
    maxSessions,
    readOnly,
    clock,
  };
}

function checkCount(parameter: string, value: unknown): void {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value > 0) return;
  throw new InvalidArgumentError(parameter, 'a whole number, at least 1', value);
}

function isText(value: unknown): boolean {
  return typeof value === 'string' && value !== '';
}

function isAcl(acl: unknown): boolean {
  if (typeof acl !== 'object' || acl === null) return false;
  const { permissions, scheme, id } = acl as Partial<Record<string, unknown>>;
  const allowed = typeof permissions === 'number' && Number.isInteger(permissions) && permissions >= 1;
  return allowed && permissions <= ALL_PERMISSIONS && isText(scheme) && typeof id === 'string';
}
