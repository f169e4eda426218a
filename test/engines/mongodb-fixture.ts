import { MongoClient } from 'mongodb';
import type { Clock } from '../../src/clock.ts';
import type { Engine } from '../../src/engines/engine.ts';
import { mongodbEngine } from '../../src/engines/mongodb/index.ts';
import { MongodbReplicaSet } from '../fences/mongodb-server.ts';

/** A replica set that gives each test its own database. At the end, it closes everything that the tests opened. */
export class MongodbFixture {
  readonly set: MongodbReplicaSet;
  readonly #opened: (MongoClient | Engine)[] = [];
  #admin: MongoClient | undefined;
  #stores = 0;

  constructor(size = 1) {
    this.set = new MongodbReplicaSet(size, ['--setParameter=enableTestCommands=1']);
  }

  /** A client for the queries of the test itself. */
  get admin(): MongoClient {
    this.#admin ??= this.keep(new MongoClient(this.set.address));
    return this.#admin;
  }

  keep<T extends MongoClient | Engine>(opened: T): T {
    this.#opened.push(opened);
    return opened;
  }

  newStore() {
    this.#stores += 1;
    const database = `store_${this.#stores}`;
    return {
      database,
      address: this.set.address.replace('/test', `/${database}`),
      collection: this.admin.db(database).collection('pawl_locks'),
      open: async ({ client = this.admin, clock }: { client?: MongoClient; clock?: Clock } = {}) =>
        this.keep(await mongodbEngine({ client, database, ...(clock && { clock }) })),
    };
  }

  /** Makes the server fail or delay commands. See MongoDB's fail point `failCommand`. */
  async failCommands(mode: 'off' | 'alwaysOn' | { times: number }, data: object = {}): Promise<void> {
    await this.admin.db('admin').command({ configureFailPoint: 'failCommand', mode, data });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#opened.map((each) => each.close()));
    await this.set.stop();
  }
}
