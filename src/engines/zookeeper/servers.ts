import { randomInt } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import { InvalidArgumentError } from '../../errors/index.ts';

export interface Server {
  readonly host: string;
  readonly port: number;
}

/** The servers, the TLS options and the credentials for a connection. */
export interface Access {
  readonly servers: Servers;
  readonly tls: ConnectionOptions | undefined;
  readonly auth: { readonly scheme: string; readonly credentials: string } | undefined;
  /** Aborts when the engine has closed, and then destroys all of its sockets, including those that are still connecting. */
  readonly closed?: AbortSignal;
}

const DEFAULT_PORT = 2181;
const EXPECTED = 'like "host:port,host:port/path"';

/** The servers of one ZooKeeper cluster. All connections of an engine use the same server, as long as that server works. */
export class Servers {
  readonly #servers: readonly Server[];
  #preferred: number;
  /** Servers that accepted a connection but no longer respond. */
  readonly #silent = new Set<Server>();

  constructor(servers: readonly Server[]) {
    this.#servers = servers;
    // Start with a random server, so that not all engines use the same one.
    this.#preferred = randomInt(servers.length);
  }

  /** All servers, in the order in which Pawl tries them. */
  inOrder(): Server[] {
    return [...this.#servers.slice(this.#preferred), ...this.#servers.slice(0, this.#preferred)];
  }

  /** Call this if a server does not respond any more. Pawl then stops using all connections to this server. */
  noteSilent(server: Server): void {
    this.#silent.add(server);
    this.passOver(server);
  }

  noteResponse(server: Server): void {
    this.#silent.delete(server);
  }

  /** Whether to stop using connections to this server, because it does not respond and there are other servers. */
  isSilent(server: Server): boolean {
    return this.#servers.length > 1 && this.#silent.has(server);
  }

  /** Call this if a server does not work. New connections then use the next server. */
  passOver(server: Server): void {
    if (this.#servers[this.#preferred] !== server) return;
    this.#preferred = (this.#preferred + 1) % this.#servers.length;
  }
}

/**
 * Reads the option `connect`: the addresses of the servers, and the path under which Pawl stores its data.
 *
 * @throws InvalidArgumentError
 */
export function parseConnect(connect: unknown): { servers: Server[]; path: string | undefined } {
  if (typeof connect !== 'string') throw new InvalidArgumentError('connect', EXPECTED, connect);
  const slash = connect.indexOf('/');
  const hosts = slash < 0 ? connect : connect.slice(0, slash);
  const path = slash < 0 || slash === connect.length - 1 ? undefined : connect.slice(slash);
  if (path !== undefined && !/^(\/(?!\.{1,2}(\/|$))[\w.:-]+)+$/.test(path)) {
    throw new InvalidArgumentError(
      'connect',
      `${EXPECTED}. The path may have letters, digits, "_", "-", "." and ":"`,
      connect,
    );
  }
  if (path === '/zookeeper' || path?.startsWith('/zookeeper/')) {
    throw new InvalidArgumentError(
      'connect',
      'a connection string whose path is not the reserved "/zookeeper"',
      connect,
    );
  }
  const servers = hosts.split(',').map((text) => {
    const [, bracketed, plain, digits] =
      /^(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+))(?::(\d{1,5}))?$/.exec(text.trim()) ?? [];
    const host = bracketed ?? plain;
    const port = digits === undefined ? DEFAULT_PORT : Number(digits);
    if (host === undefined || port < 1 || port > 65_535) {
      throw new InvalidArgumentError('connect', EXPECTED, connect);
    }
    return { host, port };
  });
  return { servers, path };
}
