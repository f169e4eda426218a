import { mkdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { LocalServer } from '../../../packages/lab/src/torture/servers/local-server.ts';
import { CondaPackage } from './installed-once.ts';
import { isLeftOut, versionOf } from './pinned-build.ts';
import { freePort } from './server-tools.ts';

const MONGODB = new CondaPackage('mongodb', versionOf('MongoDB'));
const LOCAL = [
  '--bind_ip=127.0.0.1',
  '--nounixsocket',
  '--quiet',
  '--setParameter=diagnosticDataCollectionEnabled=false',
];

/** Whether this machine has MongoDB. If it is missing, this function tries to install it from conda-forge first. */
export function haveMongodb(): boolean {
  return !isLeftOut('MongoDB') && MONGODB.have();
}

/** One `mongod`. Alone, it has no transactions: see {@link MongodbReplicaSet}. */
export class MongodbServer extends LocalServer {
  readonly #more: readonly string[];

  /** @param more more options for `mongod` */
  constructor(more: readonly string[] = []) {
    super('MongoDB');
    this.#more = more;
  }

  /** The address of the database `test` on this server, without discovery of other members. */
  get address(): string {
    return `mongodb://127.0.0.1:${this.port}/test?directConnection=true`;
  }

  /** Starts the server. After `kill`, starts it again with its data and its port. */
  async start(): Promise<void> {
    this.port ||= await freePort();
    mkdirSync(this.data, { recursive: true });
    const args = [
      `--dbpath=${this.data}`,
      `--port=${this.port}`,
      ...LOCAL,
      '--wiredTigerCacheSizeGB=0.25',
      ...this.#more,
    ];
    await this.run(...inOwnSession(MONGODB.program('mongod'), args), /Waiting for connections/);
  }
}

/** A `mongos`, which is how clients reach a sharded cluster. */
export class MongodbRouter extends LocalServer {
  readonly #config = new MongodbReplicaSet(1, ['--configsvr']);

  constructor() {
    super('MongoDB');
  }

  async start(): Promise<void> {
    await this.#config.start();
    this.port = await freePort();
    const args = [
      `--configdb=pawl/127.0.0.1:${this.#config.members[0].port}`,
      `--port=${this.port}`,
      ...LOCAL,
    ];
    await this.run(...inOwnSession(MONGODB.program('mongos'), args), /Waiting for connections/);
  }

  override async stop(): Promise<void> {
    await Promise.all([super.stop(), this.#config.stop()]);
  }
}

/**
 * MongoDB yields the CPU dozens of times for each flush. Among busy processes, it loses its turn each time, and a write takes 100
 * times as long. Linux gives each session a share of the CPU of its own. Ctrl-C does not reach it, so it ends with this process.
 */
function inOwnSession(program: string, args: readonly string[]): [string, readonly string[]] {
  if (process.platform !== 'linux') return [program, args];
  return ['setpriv', ['--pdeathsig=KILL', 'setsid', program, ...args]];
}

/** A replica set. Its first member begins as the primary. */
export class MongodbReplicaSet {
  readonly members: readonly MongodbServer[];

  /** @param more more options for each `mongod` */
  constructor(size = 1, more: readonly string[] = []) {
    this.members = Array.from({ length: size }, () => new MongodbServer(['--replSet=pawl', ...more]));
  }

  /** The address of the database `test` in this set. */
  get address(): string {
    return `mongodb://${this.#hosts.join(',')}/test?replicaSet=pawl`;
  }

  get #hosts(): string[] {
    return this.members.map(({ port }) => `127.0.0.1:${port}`);
  }

  /** @param settings of the set's configuration, such as `electionTimeoutMillis` */
  async start(settings: object = {}): Promise<void> {
    await Promise.all(this.members.map((member) => member.start()));
    const client = new MongoClient(this.members[0]?.address);
    try {
      const admin = client.db('admin');
      const members = this.#hosts.map((host, _id) => ({ _id, host }));
      await admin.command({ replSetInitiate: { _id: 'pawl', members, settings } });
      while (!(await admin.command({ hello: 1 })).isWritablePrimary) {
        // Otherwise a set of several members waits for its election timeout. This fails until a majority has the configuration.
        await admin.command({ replSetStepUp: 1 }).catch(() => {});
        await sleep(100);
      }
    } finally {
      await client.close();
    }
  }

  /** Waits until the set takes writes again, after members were killed and started. */
  async untilPrimary(): Promise<void> {
    const client = new MongoClient(this.address, { minHeartbeatFrequencyMS: 100 });
    await client.connect().finally(() => client.close());
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()));
  }
}
