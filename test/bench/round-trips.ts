/** Counts round trips and messages on real servers. `round-trips.long.test.ts` holds the counts, and a benchmark prints them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { Gateway } from '../engines/gateway.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';

/** Long enough to tell messages that are sent together from those that wait for an answer, in ms. */
const DELAY_MS = 8;
const TABLE = ['CREATE TABLE invoice (id int PRIMARY KEY, total int)', 'INSERT INTO invoice VALUES (1, 0)'];
const update = (tx) => tx.query('UPDATE invoice SET total = total + 1');

/** `data` opens the application's own client, and gives one write through it. Negotiating TLS would add to the counts of a new connection. */
export const STORES = {
  Postgres: {
    have: havePostgres,
    server: () => new PostgresServer(),
    address: (port) => `postgres://postgres@127.0.0.1:${port}/postgres?sslmode=disable`,
    async data(address) {
      const db = new pg.Pool({ connectionString: address }).on('error', () => {});
      for (const statement of TABLE) await db.query(statement);
      return { db, write: update, close: () => db.end() };
    },
  },
  MySQL: {
    have: haveMysql,
    server: () => new MysqlServer(),
    address: (port) => `mysql://root@127.0.0.1:${port}/test?ssl=false`,
    async data(address) {
      const db = createPool(address);
      for (const statement of TABLE) await db.query(statement);
      return { db, write: update, close: () => db.end() };
    },
  },
  MongoDB: {
    have: haveMongodb,
    server: () => new MongodbReplicaSet(),
    address: (port) => `mongodb://127.0.0.1:${port}/test?directConnection=true`,
    async data(address) {
      const db = await new MongoClient(address).connect();
      const invoices = db.db().collection('invoice');
      await invoices.insertOne({ total: 0 });
      const write = (session) => invoices.updateOne({}, { $inc: { total: 1 } }, { session });
      return { db, write, close: () => db.close() };
    },
  },
  Redis: {
    have: haveRedis,
    server: () => new RedisServer(),
    address: (port) => `redis://127.0.0.1:${port}`,
    async data(address) {
      const db = new Redis(address).on('error', () => {});
      return { db, write: () => [['INCR', 'total']], close: () => db.disconnect() };
    },
  },
};

/** A running server of one of the {@link STORES}. Each count has a gateway of its own. */
export class CountedStore {
  readonly #store;
  readonly #server;
  readonly #connect;
  #names = 0;

  /** @param connect the function of the Pawl whose calls are counted. */
  constructor(name: keyof typeof STORES, connect) {
    this.#store = STORES[name];
    this.#server = this.#store.server();
    this.#connect = connect;
  }

  async start(): Promise<void> {
    await this.#server.start();
    await this.#behindGateway(0, async (_, address) => {
      const pawl = await this.#connect(address);
      await pawl.withLock('first', () => {}).finally(() => pawl.close());
    });
  }

  stop(): Promise<void> {
    return this.#server.stop();
  }

  /** The round trips that a caller waits for, by task. */
  async roundTrips(): Promise<Record<string, number>> {
    const name = () => `lock ${this.#names++}`;
    const holder = await this.#connect(this.#store.address(this.#port));
    await holder.acquire('held');
    return this.#behindGateway(DELAY_MS, async (gateway, address) => {
      // Renewals and other work in the background only add to a count.
      const least = async (task, tries = 5) => {
        const counts: number[] = [];
        while (counts.length < tries) counts.push(await gateway.roundTripsOf(() => task(counts.length)));
        return Math.min(...counts);
      };
      const whole = await least(() => this.#useOnce(address, name()));
      const [pawl, data] = [await this.#connect(address), await this.#store.data(address)];
      try {
        const leases = await Promise.all(Array.from({ length: 5 }, () => pawl.acquire(name())));
        const fenced = await least((i) => leases[i].transaction(data.db, data.write));
        await Promise.all(leases.map((lease) => lease.release()));
        const ten = () => Promise.all(Array.from({ length: 10 }, () => pawl.withLock('hot', () => {})));
        return {
          'connect, withLock, close': whole,
          'withLock of a free lock': await least(() => pawl.withLock(name(), () => {})),
          'a fenced transaction with one update': fenced,
          'a refused tryAcquire': await least(() => pawl.tryAcquire('held')),
          // This task is the longest, so on a busy machine it rarely runs without a poll in the background.
          'each of 10 callers of one name': (await least(ten, 20)) / 10,
        };
      } finally {
        await Promise.all([pawl.close(), data.close()]);
      }
    }).finally(() => holder.close());
  }

  /** The connections of a program that takes one free lock for a moment. */
  async connectionsForOneLock(): Promise<number> {
    const counts: number[] = [];
    while (counts.length < 3) {
      await this.#behindGateway(0, async (gateway, address) => {
        await this.#useOnce(address, 'brief');
        counts.push(gateway.connections);
      });
    }
    return Math.min(...counts);
  }

  /** The messages in a minute of three idle clients, counted for `forMs`. The count begins `afterMs` after their last call. */
  async idleMessages(forMs: number, afterMs = 15_000): Promise<Record<string, number>> {
    const leader = await this.#connect(this.#store.address(this.#port));
    await leader.acquire('leader');
    const count = (begin) =>
      this.#behindGateway(0, async (gateway, address) => {
        const pawl = await this.#connect(address);
        await begin(pawl);
        await sleep(afterMs);
        const before = gateway.messages;
        await sleep(forMs);
        const sent = gateway.messages - before;
        await pawl.close();
        return (sent * 60_000) / forMs;
      });
    const [nothing, holder, standby] = await Promise.all([
      count((pawl) => pawl.withLock('earlier', () => sleep(200))),
      count((pawl) => pawl.acquire('kept')),
      count((pawl) => void pawl.acquire('leader', { waitMs: 3_600_000 }).catch(() => {})),
    ]).finally(() => leader.close());
    return { 'holds nothing': nothing, 'holds one lock': holder, 'waits for a lock': standby };
  }

  get #port(): number {
    return this.#server.members?.[0].port ?? this.#server.port;
  }

  async #useOnce(address: string, name: string): Promise<void> {
    const pawl = await this.#connect(address);
    await pawl.withLock(name, () => {}).finally(() => pawl.close());
  }

  async #behindGateway<T>(
    delayMs: number,
    use: (gateway: Gateway, address: string) => Promise<T>,
  ): Promise<T> {
    const gateway = await new Gateway(this.#port, delayMs).start();
    return use(gateway, this.#store.address(gateway.port)).finally(() => gateway.stop());
  }
}
