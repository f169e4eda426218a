import { Redis } from 'ioredis';
import { vi } from 'vitest';
import { NO_REPLICA_SYNC_DELAY } from './redis-pair.ts';
import { RedisServer } from './redis-server.ts';
import { freePort } from './server-tools.ts';

const HOST = '127.0.0.1';
const WAIT = { timeout: 60_000, interval: 50 };

/** A primary and a replica that can be made to lag, either on their own or as a cluster with one shard. */
export class RedisShard {
  readonly #servers = [new RedisServer(), new RedisServer()];
  /** A connection to the server that currently has this role. */
  primary: Redis;
  replica: Redis;

  get port(): number {
    return this.primary.options.port;
  }

  async start(topology: 'cluster' | 'standalone'): Promise<void> {
    const flags = [...NO_REPLICA_SYNC_DELAY, '--repl-ping-replica-period', '1'];
    const isCluster = topology === 'cluster';
    if (isCluster) flags.push('--cluster-enabled', 'yes', '--cluster-announce-ip', HOST);
    const bus = await freePort();
    await this.#servers[0].start(false, isCluster ? [...flags, '--cluster-port', `${bus}`] : flags);
    await this.#servers[1].start(false, flags);
    [this.primary, this.replica] = this.#servers.map(({ port }) => new Redis(port, HOST));
    if (isCluster) {
      await this.primary.cluster('ADDSLOTSRANGE', 0, 16383);
      await this.replica.cluster('MEET', HOST, this.port, bus);
      await vi.waitFor(
        async () => this.replica.cluster('REPLICATE', await this.primary.cluster('MYID')),
        WAIT,
      );
      await this.#agreeOnRoles();
    } else {
      await this.replica.replicaof(HOST, this.port);
    }
    await this.#catchUp();
  }

  /** Lets the replica catch up, and then stops it from receiving further writes. It still responds to reads. */
  async lag(): Promise<void> {
    await this.#catchUp();
    // With a wrong login, the replica can't reconnect. CLIENT PAUSE would also block scripts and Sentinel's messages.
    await this.replica.config('SET', 'masteruser', 'nobody');
    await this.replica.config('SET', 'masterauth', 'wrong');
    await this.replica.client('KILL', 'TYPE', 'master');
  }

  /** Swaps the roles in a cluster. All connections stay open. */
  async failOver(): Promise<void> {
    await this.#catchUp();
    await this.replica.cluster('FAILOVER', 'TAKEOVER');
    [this.primary, this.replica] = [this.replica, this.primary];
    await this.#agreeOnRoles();
    await this.#catchUp();
  }

  async stop(): Promise<void> {
    this.primary?.disconnect();
    this.replica?.disconnect();
    await Promise.all(this.#servers.map((server) => server.stop()));
  }

  async #catchUp(): Promise<void> {
    // `WAIT` only waits for the writes of its own connection.
    await this.primary.incr('caught-up');
    await vi.waitUntil(() => this.primary.wait(1, 500), WAIT);
  }

  async #agreeOnRoles(): Promise<void> {
    for (const node of [this.primary, this.replica]) {
      await vi.waitUntil(async () => {
        const [[, , primary, replica] = []] = await node.cluster('SLOTS');
        return replica && primary[1] === this.port && (await node.cluster('INFO')).includes('state:ok');
      }, WAIT);
    }
  }
}
