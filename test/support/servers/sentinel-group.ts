import { Redis } from 'ioredis';
import { vi } from 'vitest';
import { NO_REPLICA_SYNC_DELAY } from './redis-pair.ts';
import { RedisSentinel } from './redis-sentinel.ts';
import { RedisServer } from './redis-server.ts';

const HOST = '127.0.0.1';
const WAIT = { timeout: 90_000, interval: 50 };

/** A primary, two replicas and their Sentinels. */
export class SentinelGroup {
  readonly sentinels: RedisSentinel[];
  readonly #servers = [new RedisServer(), new RedisServer(), new RedisServer()];
  readonly #connections = new Map<number, Redis>();
  /** A connection to the server that currently has this role. */
  primary: Redis;
  replicas: Redis[];

  constructor(sentinelCount: number) {
    this.sentinels = Array.from({ length: sentinelCount }, () => new RedisSentinel());
  }

  /** The addresses of the Sentinels, as both drivers take them. */
  get nodes(): { host: string; port: number }[] {
    return this.sentinels.map(({ port }) => ({ host: HOST, port }));
  }

  async start(flags: readonly string[] = []): Promise<void> {
    for (const server of this.#servers) await server.start(false, [...NO_REPLICA_SYNC_DELAY, ...flags]);
    [this.primary, ...this.replicas] = this.#servers.map(({ port }) => this.#connectionTo(port));
    const { port } = this.primary.options;
    for (const replica of this.replicas) await replica.replicaof(HOST, port);
    await this.untilInSync();
    for (const sentinel of this.sentinels) await sentinel.start(port);
    await this.#untilSentinelsAgree();
  }

  /**
   * Starts a planned failover, and returns once a replica has been promoted. The other replica can't copy it yet, as with a large
   * data set, so the leader announces nothing until you call the returned function. That waits until all servers are in sync again.
   */
  async beginFailover(leader = 0): Promise<() => Promise<void>> {
    await this.#untilSentinelsAgree();
    // The links that are already open keep working.
    await this.#setReplicaLogin('nobody', 'wrong');
    const sentinel = this.#connectionTo(this.sentinels[leader].port);
    await vi.waitFor(() => sentinel.call('SENTINEL', 'FAILOVER', 'main'), WAIT);
    const promoted = await vi.waitUntil(async () => {
      for (const replica of this.replicas) if ((await replica.role())[0] === 'master') return replica;
    }, WAIT);
    this.replicas = [this.primary, ...this.replicas.filter((replica) => replica !== promoted)];
    this.primary = promoted;
    return async () => {
      await this.#setReplicaLogin('', '');
      // A lone Sentinel would only demote the old primary several seconds later.
      await this.replicas[0].replicaof(HOST, promoted.options.port);
      await this.untilInSync();
    };
  }

  async untilInSync(): Promise<void> {
    const isInSync = async () =>
      (await this.primary.info('replication')).match(/state=online/g)?.length === 2;
    await vi.waitUntil(isInSync, WAIT);
  }

  async stop(): Promise<void> {
    for (const connection of this.#connections.values()) connection.disconnect();
    await Promise.all([...this.sentinels, ...this.#servers].map((server) => server.stop()));
  }

  async #setReplicaLogin(user: string, password: string): Promise<void> {
    for (const replica of this.replicas) {
      await replica.config('SET', 'masteruser', user);
      await replica.config('SET', 'masterauth', password);
    }
  }

  async #untilSentinelsAgree(): Promise<void> {
    for (const { port } of this.sentinels) {
      const ask = async (what: string) =>
        String(await this.#connectionTo(port).call('SENTINEL', what, 'main'));
      await vi.waitUntil(async () => {
        const [primary, replicas] = [await ask('MASTER'), await ask('REPLICAS')];
        return (
          primary.includes(`,port,${this.primary.options.port},`) &&
          primary.includes(',flags,master,link') &&
          primary.includes(`,num-other-sentinels,${this.sentinels.length - 1},`) &&
          replicas.match(/,flags,slave,link.*?,role-reported,slave,.*?,master-port,[1-9]/g)?.length === 2
        );
      }, WAIT);
    }
  }

  #connectionTo(port: number): Redis {
    return this.#connections.getOrInsertComputed(port, () => new Redis(port, HOST).on('error', () => {}));
  }
}
