/**
 * The rows of the table in `results.test.ts`: every call that runs a user's callback.
 *
 * A row's `run` passes its callback two functions, `write(id)` and `wait()`. It returns the call's `value` or `error`, and `written`,
 * the IDs that were stored at the moment when Pawl considered the callback finished.
 */

import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import postgres from 'postgres';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import { mongodbFence } from '../../src/fences/mongodb/index.ts';
import { mysqlFence } from '../../src/fences/mysql/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';

const outcomeOf = (call) =>
  call.then(
    (value) => ({ value }),
    (error) => ({ error }),
  );

/** @param start begins the call. It can pass `end` what it has seen, or return a promise. */
function simulated(traits, start) {
  const run = async (callback) => {
    const world = new World();
    const reports = [];
    const log = ({ event, message }) => /^(job|step)Failed$/.test(event) && reports.push(new Error(message));
    const { pawl, clock } = world.process({ log });
    const ids = [];
    const ended = Promise.withResolvers();
    const end = (outcome) => ended.resolve({ ...outcome, written: ids.toSorted() });
    const work = () => callback({ write: (id) => ids.push(id), wait: () => sleep(clock, 100) });
    void start({ pawl, work, end, report: (error) => reports.push(error) })?.then(
      (value) => end({ value }),
      (error) => end({ error }),
    );
    const outcome = await world.settle(ended.promise);
    await world.advance(10);
    return traits.logs ? { ...outcome, error: reports[0] } : outcome;
  };
  return { ...traits, run };
}

const call = (start, traits) => simulated({ code: 'PAWL_INVALID_ARGUMENT', ...traits }, start);

/** Nobody gets the value of these, so they report to a log. Their callback has finished when its lock is released. */
const loop = (start) =>
  simulated({ logs: true, judgesFailures: true }, (scene) => {
    scene.pawl.on('released', ({ name }) => /^x$|shard/.test(name) && scene.end());
    start(scene);
  });

/** Only the first call does the work. */
function firstOnly(work, later) {
  let calls = 0;
  return () => (calls++ === 0 ? work() : later?.());
}

const ran = ({ value }) => value;
const read = () => undefined;

const LOCKS = {
  withLock: call(({ pawl, work }) => pawl.withLock('x', work)),
  'withLock on a list': call(({ pawl, work }) => pawl.withLock(['x', 'y'], work)),
  'a reentrant withLock': call(({ pawl, work, end }) => {
    void pawl.withLock('x', () => outcomeOf(pawl.withLock('x', { reentrant: true }, work)).then(end));
  }),
  'a reentrant withLock on a longer list': call(({ pawl, work, end }) => {
    void pawl.withLock('x', () => outcomeOf(pawl.withLock(['x', 'y'], { reentrant: true }, work)).then(end));
  }),
  tryWithLock: call(({ pawl, work }) => pawl.tryWithLock('x', work).then(ran)),
  withPermit: call(({ pawl, work }) => pawl.semaphore('x', 2).withPermit(work)),
  tryWithPermit: call(({ pawl, work }) => pawl.semaphore('x', 2).tryWithPermit(work).then(ran)),
  elect: call(({ pawl, work }) => pawl.elect('x', work)),
  oncePer: call(({ pawl, work }) => pawl.oncePer('x', { everyMs: 1000 }, work).then(ran)),
  singleFlight: call(({ pawl, work }) => pawl.singleFlight('x', { read, compute: work })),
  'singleFlight with singleUse': call(({ pawl, work }) =>
    pawl.singleFlight('x', {
      read,
      compute: work,
      singleUse: { store: memoryOnceStore(), input: () => 'code' },
    }),
  ),
  once: call(({ work }) => once(memoryOnceStore(), 'x', work, { onCrash: 'refuse', runMs: 60_000 }), {
    code: 'PAWL_FENCE_USAGE',
    judgesFailures: true,
  }),
  every: loop(({ pawl, work, end }) => {
    // Registering the schedule takes its lock too.
    let hasStarted = false;
    pawl.on('released', () => hasStarted && end());
    const job = () => {
      hasStarted = true;
      return work();
    };
    pawl.every('job', 1000, firstOnly(job), { onCrash: 'skip' });
  }),
  lead: loop(({ pawl, work, end }) => pawl.lead('x', firstOnly(work, end), { pauseMs: 1 })),
  spread: loop(({ pawl, work, report }) => {
    void pawl.spread('group', { shards: ['a'], onError: report }, firstOnly(work));
  }),
};

/** Starts a server for the rest of the file. @returns a function that returns what `open` has made */
function shared(isAvailable, open) {
  const stack = new AsyncDisposableStack();
  let opened: unknown;
  beforeAll(async () => {
    if (isAvailable) opened = await open(stack);
  }, 120_000);
  afterAll(() => stack.disposeAsync());
  return () => opened;
}

/** @param database has `db`, the client, and `write(tx, id)`, `read()` and `clear()` */
function transaction(isAvailable, database, begin, traits) {
  const run = async (callback) => {
    const { db, write, read, clear } = database();
    await clear();
    const { pawl } = new World().process();
    const work = (tx) => callback({ write: (id) => write(tx, id), wait: () => delay(5) });
    const outcome = await outcomeOf((async () => begin(pawl, db, work))());
    return { ...outcome, written: (await read()).toSorted() };
  };
  return { isAvailable, rollsBack: true, code: 'PAWL_FENCE_USAGE', run, ...traits };
}

const ofLease = async (pawl, db, work) => (await pawl.acquire('x')).transaction(db, work);
const ofList = async (pawl, db, work) => (await pawl.acquireAll(['x', 'y'])).transaction(db, work);
const ofClient = (pawl, db, work) => pawl.transaction('x', db, work);
const ofFence = (fence) => (_, db, work) => fence().transaction(db, 'by-hand', 7n, work);

const TABLE = 'CREATE TABLE item (id int)';
const idsOf = (rows) => rows.map(({ id }) => id);

function sqlite() {
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  return {
    db,
    write: (tx = db, id) => tx.prepare('INSERT INTO item VALUES (?)').run(id),
    read: () => idsOf(db.prepare('SELECT id FROM item').all()),
    clear: () => db.exec(TABLE),
  };
}

/** Call this at the top of a test file. */
export function entrances() {
  const onPostgres = shared(havePostgres(), async (stack) => {
    const database = new PostgresDatabase();
    await database.create();
    const pool = stack.adopt(new pg.Pool({ connectionString: database.url }), (pool) => pool.end());
    const sql = stack.adopt(postgres(database.url), (sql) => sql.end());
    await pool.query(TABLE);
    const table = { read: async () => idsOf(await sql`TABLE item`), clear: () => sql`DELETE FROM item` };
    return {
      pg: { ...table, db: pool, write: (tx, id) => tx.query('INSERT INTO item VALUES ($1)', [id]) },
      postgresJs: { ...table, db: sql, write: (tx, id) => tx`INSERT INTO item VALUES (${id})` },
    };
  });
  const mysql = shared(haveMariadb(), async (stack) => {
    const server = stack.adopt(new MariadbServer(), (server) => server.stop());
    await server.start();
    const db = stack.adopt(createPool(server.address), (pool) => pool.end());
    await db.query(TABLE);
    return {
      db,
      write: (tx, id) => tx.query('INSERT INTO item VALUES (?)', [id]),
      read: async () => idsOf((await db.query('SELECT id FROM item'))[0]),
      clear: () => db.query('DELETE FROM item'),
    };
  });
  const mongodb = shared(haveMongodb(), async (stack) => {
    const server = stack.adopt(new MongodbReplicaSet(), (server) => server.stop());
    await server.start();
    const db = stack.adopt(new MongoClient(server.address), (client) => client.close());
    const items = await db.db().createCollection('item');
    return {
      db,
      write: (session, id) => items.insertOne({ id }, { session }),
      read: async () => idsOf(await items.find().toArray()),
      clear: () => items.deleteMany(),
    };
  });
  const [onPg, onPostgresJs] = [() => onPostgres().pg, () => onPostgres().postgresJs];
  const SYNC = { isSynchronous: true };
  return {
    ...LOCKS,
    'lease.transaction on pg': transaction(havePostgres(), onPg, ofLease),
    'lease.transaction on postgres.js': transaction(havePostgres(), onPostgresJs, ofLease),
    'the transaction of a list': transaction(havePostgres(), onPg, ofList),
    'pawl.transaction': transaction(havePostgres(), onPostgresJs, ofClient),
    postgresFence: transaction(havePostgres(), onPostgresJs, ofFence(postgresFence)),
    'lease.transaction on MySQL': transaction(haveMariadb(), mysql, ofLease),
    mysqlFence: transaction(haveMariadb(), mysql, ofFence(mysqlFence)),
    'lease.transaction on MongoDB': transaction(haveMongodb(), mongodb, ofLease),
    mongodbFence: transaction(haveMongodb(), mongodb, ofFence(mongodbFence)),
    'lease.transaction on SQLite': transaction(true, sqlite, ofLease, SYNC),
    sqliteFence: transaction(true, sqlite, (_, db, work) => sqliteFence(db).transaction('x', 7n, work), SYNC),
  };
}

/** A transaction's callback returns commands on Redis, so it has no row in the table. */
export function redisClient() {
  return shared(haveRedis(), async (stack) => {
    const server = stack.adopt(new RedisServer(), (server) => server.stop());
    await server.start();
    return stack.adopt(new Redis(server.port, '127.0.0.1'), (client) => client.disconnect());
  });
}
