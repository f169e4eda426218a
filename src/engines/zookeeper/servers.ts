import { randomInt } from 'node:crypto';
import dns, { type LookupAddress } from 'node:dns';
import type { LookupFunction, TcpNetConnectOpts } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { InvalidArgumentError } from '../../errors/index.ts';
import { soon } from '../../runtime/clock.ts';

export interface Server {
  readonly host: string;
  readonly port: number;
  /** If `host` is a name for several servers, the address of one of them. */
  readonly only?: LookupAddress;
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
  /** The names and the addresses that have ever accepted a connection, with their ports. */
  readonly #reached = new Set<string>();

  constructor(servers: readonly Server[]) {
    this.#servers = servers;
    // Start with a random server, so that not all engines use the same one.
    this.#preferred = randomInt(servers.length);
  }

  /** All servers, in the order in which Pawl tries them. */
  inOrder(): Server[] {
    return [...this.#servers.slice(this.#preferred), ...this.#servers.slice(0, this.#preferred)];
  }

  /** The distinct servers behind the list. A name counts once for each of its addresses, and a repeated address only once. */
  async members(): Promise<Server[]> {
    const members = new Map<string, Server>();
    const resolving = this.#servers.map(async (server) => [server, await this.#addressesOf(server)] as const);
    for (const [server, addresses] of await Promise.all(resolving)) {
      const { host, port } = server;
      if (addresses.length <= 1) members.set(keyOf(addresses[0]?.address ?? host, port), server);
      else for (const only of addresses) members.set(keyOf(only.address, port), { host, port, only });
    }
    return [...members.values()];
  }

  /** Returns the addresses of only one family, because a server with an IPv4 and an IPv6 address is still one server. */
  async #addressesOf({ host, port }: Server): Promise<LookupAddress[]> {
    const all = await lookUp(host).catch(() => []);
    const usable = all.find(({ address }) => this.#reached.has(keyOf(address, port))) ?? all[0];
    return all.filter(({ family }) => family === usable?.family);
  }

  noteReached({ host, port }: Server, address = host): void {
    this.#reached.add(keyOf(host, port)).add(keyOf(address, port));
  }

  /** Whether this server has ever accepted a connection from this engine, even if it then rejected the session. */
  wasReached({ host, port, only }: Server): boolean {
    return this.#reached.has(keyOf(only?.address ?? host, port));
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

function keyOf(host: string, port: number): string {
  return `${host}:${port}`;
}

function lookUp(host: string): Promise<LookupAddress[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
  });
}

/** Where a socket connects to. The host stays a name even if the address is given, because TLS checks the certificate against it. */
export function socketOptionsFor({ host, port, only }: Server): TcpNetConnectOpts {
  if (only === undefined) return { host, port };
  // Respond asynchronously, as the real lookup does, so that the socket can't fail before it has listeners.
  const lookup: LookupFunction = (_, { all }, respond) =>
    soon(() => (all ? respond(null, [only]) : respond(null, only.address, only.family)));
  return { host, port, lookup };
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
