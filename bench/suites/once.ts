/** What a first call and a replay of `once` cost on `onceStore`, next to bare statements that store the same rows. */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { urlFor } from '../distance.ts';
import { ONCE_DATABASES } from '../once-databases.ts';
import { perRelease, TODAY } from '../packages.ts';
import { resources, suite } from '../resources.ts';
import { compareTasks } from '../turns.ts';

const RUN_MS = 60_000;
/** Concurrent replays of one key would only measure its row lock. */
const REPLAYED_KEYS = 256;
/** How many lines the larger results have, by the size of their JSON. */
const INVOICE_LINES = { '4 KB': 20, '100 KB': 500 };

/** What a program without Pawl would send. `claim` returns whether the key was new. */
interface Bare {
  claim(key: string): Promise<boolean>;
  finish(key: string, json: string): Promise<unknown>;
  read(key: string): Promise<string>;
  /** A claim that also reads the record and the table's marker, as O12 needs. Only set where that takes a second statement. */
  claimAndLook?(key: string): Promise<unknown>;
}

const note = () => ({ host: hostname(), pid: process.pid, startedAtMs: Date.now() });
const ended = <Pool extends { end(): Promise<void> }>(pool: Pool) => resources.adopt(pool, () => pool.end());

function invoiceOf(length: number): object {
  const lines = Array.from({ length }, (_, i) => ({
    id: randomUUID(),
    amount: i * 137,
    currency: 'eur',
    description: `Item number ${i}`,
    metadata: { sku: `sku-${i}`, gift: false },
    tax: null,
    period: { start: 1_700_000_000 + i, end: 1_800_000_000 },
  }));
  return { id: randomUUID(), status: 'paid', lines };
}

function barePostgres(url: string): Bare {
  const pool = ended(new pg.Pool({ connectionString: url, max: 5 }));
  const insert =
    'INSERT INTO pawl_once (key, run, runs, done, value, until) VALUES ($1, $2, 1, 0, $3, $4) ON CONFLICT DO NOTHING';
  const update =
    'UPDATE pawl_once SET done = 1, run = $2, value = $3, until = NULL WHERE key = $1 AND done = 0';
  return {
    claim: async (key) =>
      (await pool.query(insert, [key, randomUUID(), JSON.stringify(note()), Date.now() + RUN_MS]))
        .rowCount === 1,
    finish: (key, json) => pool.query(update, [key, `@${Date.now()}`, json]),
    read: async (key) =>
      (await pool.query('SELECT value FROM pawl_once WHERE key = $1', [key])).rows[0].value,
  };
}

function bareMysql(url: string): Bare {
  const pool = ended(createPool({ uri: url, connectionLimit: 10, multipleStatements: true }));
  const insert = 'INSERT IGNORE INTO pawl_once (id, run, done, value, until_ms) VALUES (?, ?, 0, ?, ?)';
  const update =
    'UPDATE pawl_once SET done = 1, run = ?, value = ?, until_ms = NULL WHERE id = ? AND done = 0';
  const look = `SELECT id, run, done, value, until_ms FROM pawl_once WHERE id IN ('', ?)`;
  return {
    claimAndLook: (key) =>
      pool.query(`${insert}; ${look}`, [key, randomUUID(), JSON.stringify(note()), Date.now() + RUN_MS, key]),
    claim: async (key) =>
      (await pool.query(insert, [key, randomUUID(), JSON.stringify(note()), Date.now() + RUN_MS]))[0]
        .affectedRows === 1,
    finish: (key, json) => pool.query(update, [`@${Date.now()}`, json, key]),
    read: async (key) =>
      String((await pool.query('SELECT value FROM pawl_once WHERE id = ?', [key]))[0][0].value),
  };
}

function bareMongodb(url: string): Bare {
  const client = resources.use(new MongoClient(url, { writeConcern: { w: 'majority', journal: true } }));
  const records = client.db().collection('pawl_once');
  return {
    async claim(_id) {
      const $setOnInsert = { run: randomUUID(), note: note(), done: false, untilMs: Date.now() + RUN_MS };
      return (await records.updateOne({ _id }, { $setOnInsert }, { upsert: true })).upsertedCount === 1;
    },
    finish: (_id, value) =>
      records.replaceOne({ _id, done: false }, { done: true, value, doneMs: Date.now() }),
    read: async (_id) => (await records.findOne({ _id })).value,
  };
}

async function measure(database: string, url: string, bare: Bare): Promise<void> {
  const payers = await perRelease(async (release) => {
    const { once, onceStore } = await release.load('pawl/fences/once');
    const store = resources.adopt(onceStore(url), (each) => each.close());
    return (key: string, result: unknown, options?: object) =>
      once(store, key, () => result, { onCrash: 'refuse', ...options });
  });
  const calls = {
    ...payers,
    'with input': (key: string, result: unknown) => payers[TODAY.name](key, result, { input: { amount: 5 } }),
    'bare statements': async (key: string, result: unknown) =>
      (await bare.claim(key)) ? bare.finish(key, JSON.stringify(result)) : JSON.parse(await bare.read(key)),
  };
  const compareWith = async (result: unknown, label: string, names: string[], counts?: number[]) => {
    const tasks = (keyOf: (id: number) => string) =>
      Object.fromEntries(names.map((name) => [name, (id: number) => calls[name](keyOf(id), result)]));
    const newKey = (id: number) => `order-${id}`;
    const paidKey = (id: number) => `paid${label}-${id % REPLAYED_KEYS}`;
    for (let id = 0; id < REPLAYED_KEYS; id += 1) await calls['with input'](paidKey(id), result);
    const bound = async (id: number) => {
      await bare.claimAndLook(newKey(id));
      await bare.finish(newKey(id), JSON.stringify(result));
    };
    const firstCalls = { ...tasks(newKey), ...(bare.claimAndLook && { 'bound: with the marker': bound }) };
    await compareTasks(`${database}: a first call of once${label}`, firstCalls, counts);
    await compareTasks(`${database}: a replay of once${label}`, tasks(paidKey), counts);
  };
  await compareWith('paid', '', Object.keys(calls));
  for (const [size, lines] of Object.entries(INVOICE_LINES))
    await compareWith(
      invoiceOf(lines),
      ` with a result of ${size}`,
      [...Object.keys(payers), 'bare statements'],
      [1],
    );
}

const BARE = { Postgres: barePostgres, MySQL: bareMysql, MariaDB: bareMysql, MongoDB: bareMongodb };

await suite(ONCE_DATABASES.length > 0, async () => {
  for (const { kind, start } of ONCE_DATABASES) {
    const url = await urlFor(await start());
    await measure(kind, url, BARE[kind](url));
  }
});
