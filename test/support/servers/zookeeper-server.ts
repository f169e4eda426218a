import { writeFileSync } from 'node:fs';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  lackForZooKeeper,
  ZooKeeperServer as PlainZooKeeper,
  TICK_MS,
} from '../../../packages/lab/src/torture/servers/zookeeper.ts';
import type { Engine } from '../../../src/engines/engine.ts';
import { type ZooKeeperEngineOptions, zookeeperEngine } from '../../../src/engines/zookeeper/index.ts';
import { MainConnection } from '../../../src/engines/zookeeper/main-connection.ts';
import { readZooKeeperOptions } from '../../../src/engines/zookeeper/options.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { freePort, havePackage } from './server-tools.ts';

/** Shortest TTL on the tests' servers, in ms. */
export const MIN_TTL_MS = 2 * TICK_MS;
/** Longest TTL, in ms. */
export const MAX_TTL_MS = 4_000_000;

/** Whether this machine has ZooKeeper. If it is missing, this function tries to install Debian's package first. */
export function haveZooKeeper(): boolean {
  return havePackage('libzookeeper-java default-jre-headless', () => lackForZooKeeper() === undefined);
}

/** One server of an ensemble (a ZooKeeper cluster). */
interface Member {
  readonly id: number;
  /** The ports that the members use among themselves, with one entry for each member. */
  readonly ports: readonly (readonly [quorum: number, election: number])[];
}

/** Servers of one ensemble. They are ready when a majority has started. */
export async function ensembleOf(size: number): Promise<ZooKeeperServer[]> {
  const ports: [number, number][] = [];
  for (let i = 0; i < size; i += 1) ports.push([await freePort(), await freePort()]);
  return ports.map((_, i) => new ZooKeeperServer({ id: i + 1, ports }));
}

/** A ZooKeeper for one test, on a free port and in its own directory. */
export class ZooKeeperServer extends PlainZooKeeper {
  readonly #member: Member | undefined;

  /** @param member the server's place in an ensemble. Without it, the server runs alone. */
  constructor(member?: Member) {
    super();
    this.#member = member;
  }

  /** Copies the server's data, which is safe while nobody writes. */
  async backUp(): Promise<void> {
    await rm(join(this.folder, 'backup'), { recursive: true, force: true });
    await cp(join(this.folder, 'version-2'), join(this.folder, 'backup'), { recursive: true });
  }

  /** Kills the server, and replaces its data with the backup or with nothing. */
  async killAndRestore(data: 'backup' | 'nothing'): Promise<void> {
    await this.kill();
    await rm(join(this.folder, 'version-2'), { recursive: true });
    if (data === 'backup')
      await cp(join(this.folder, 'backup'), join(this.folder, 'version-2'), { recursive: true });
  }

  override async start(settings: Readonly<Record<string, unknown>> = {}): Promise<void> {
    if (this.#member !== undefined) writeFileSync(join(this.folder, 'myid'), `${this.#member.id}`);
    const members = (this.#member?.ports ?? []).map(([quorum, election], i) => [
      `server.${i + 1}`,
      `127.0.0.1:${quorum}:${election}`,
    ]);
    await super.start({
      ...Object.fromEntries(members),
      // `initLimit`: how long a member may take to connect. `syncLimit`: how far behind it may be. Both are in ticks.
      initLimit: 40,
      syncLimit: 20,
      maxSessionTimeout: MAX_TTL_MS,
      '4lw.commands.whitelist': '*',
      ...settings,
    });
  }
}

/** Stores on one ZooKeeper server, and the engines that use these stores. */
export class ZooKeeperStores {
  readonly server = new ZooKeeperServer();
  readonly #closing: (() => Promise<void>)[] = [];
  #stores = 0;

  /** The address of a new, empty store. */
  newStore(port = this.server.port): string {
    this.#stores += 1;
    return `127.0.0.1:${port}/pawl/store-${this.#stores}`;
  }

  openEngine(connect: string, options: Partial<ZooKeeperEngineOptions> = {}): Engine {
    const engine = zookeeperEngine({ connect, minTtlMs: MIN_TTL_MS, ...options });
    this.#closing.push(() => engine.close());
    return engine;
  }

  /** A connection to ZooKeeper for requests of the test itself. */
  openMainConnection(): MainConnection {
    const main = new MainConnection(
      readZooKeeperOptions({ connect: `127.0.0.1:${this.server.port}` }).access,
      systemClock,
    );
    this.#closing.push(() => main.close());
    return main;
  }

  /** Closes everything that was opened, then the server. */
  async stop(): Promise<void> {
    for (const close of this.#closing) await close();
    await this.server.stop();
  }
}

/** The path in ZooKeeper under which a store keeps its nodes. */
export function pathOf(connect: string): string {
  return connect.slice(connect.indexOf('/'));
}
