/** How long the dashboard's views take to load from a large store, and how much its viewers make the database of `once` scan. */
import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import type { Pawl } from '../../src/index.ts';
import { ONCE_DATABASES } from '../once-databases.ts';
import { TODAY } from '../packages.ts';
import { connected, resources, suite, temporaryFolder } from '../resources.ts';
import { serve } from '../service.ts';
import { isChosen, scaled } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';

/** The numbers of jobs, of unfinished runs, and of waiters in one queue. */
const SIZES = [scaled(1000), scaled(10_000)];
const FINISHED = scaled(1_000_000);
const VIEWERS = 20;
const WATCH_MS = scaled(120_000);
const HOUR_MS = 3_600_000;
const BATCH_SIZE = 10_000;
/** A renewal reads all requests of its session, so frequent ones would disturb the measurement. */
const QUEUE_TTL_MS = 600_000;

/** What the page requests for each view. */
const VIEWS = {
  'the first page': ['v1/overview?limit=50', 'v1/once?limit=1', 'v1/activity'],
  Jobs: ['v1/overview/jobs?limit=50'],
  'Jobs, with a search': ['v1/overview/jobs?limit=50&search=job-19'],
  'Jobs, by status': ['v1/overview/jobs?limit=50&search=failed'],
  "a job's page": ['v1/timeline?lock=job-1'],
  "a job's page, with 1,000 skipped ticks": ['v1/timeline?lock=skipped'],
  'a long queue': ['v1/timeline?lock=busy'],
  'its last page': ['v1/timeline?lock=busy', 'v1/lock/waiters?name=busy&limit=50&from=LAST'],
  'that queue, with a search': [
    'v1/timeline?lock=busy',
    'v1/lock/waiters?name=busy&limit=50&search=tenant-19',
  ],
  Once: ['v1/once?limit=50'],
  'Once, with a search': ['v1/once?limit=50&search=failed-19'],
};

/** Requests a path until the server has read everything for it. */
async function load(url: string, path: string): Promise<{ readAtMs?: number }> {
  for (;;) {
    const response = await fetch(`${url}/${path}`);
    const body = await response.json();
    if (!response.ok || body.problem !== undefined) throw new Error(`${path}: ${JSON.stringify(body)}`);
    if (body.state !== 'reading') return body;
  }
}

async function medianMs(measure: () => Promise<number>): Promise<number> {
  const timesMs: number[] = [];
  while (timesMs.length < scaled(3)) timesMs.push(await measure());
  return median(timesMs);
}

async function timeMs(task: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await task();
  return performance.now() - startMs;
}

/** Inserts finished records directly, because a million calls of `once` would take much longer than the measurement. */
async function addFinished(url: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  let insert: (keys: string[]) => unknown;
  if (url.startsWith('postgres')) {
    const pool = stack.adopt(new pg.Pool({ connectionString: url }), (each) => each.end());
    stack.defer(async () => void (await pool.query('VACUUM ANALYZE')));
    insert = (keys) =>
      pool.query(
        "INSERT INTO pawl_once (key, run, runs, done, value) SELECT unnest($1::text[]), '@1', 1, 1, '1'",
        [keys],
      );
  } else if (url.startsWith('mysql')) {
    const pool = stack.adopt(createPool(url), (each) => each.end());
    insert = (keys) =>
      pool.query('INSERT INTO pawl_once (id, run, done, value) VALUES ?', [
        keys.map((key) => [key, '@1', 1, '1']),
      ]);
  } else if (url.startsWith('mongodb')) {
    const records = stack.use(new MongoClient(url)).db().collection<{ _id: string }>('pawl_once');
    insert = (keys) => records.insertMany(keys.map((_id) => ({ _id, done: true, value: '1' })));
  } else {
    const statement = stack
      .use(new DatabaseSync(url, { timeout: 5000 }))
      .prepare(
        "INSERT INTO pawl_once (key, run, runs, done, value) SELECT value, '@1', 1, 1, '1' FROM json_each(?)",
      );
    insert = (keys) => statement.run(JSON.stringify(keys));
  }
  for (let from = 0; from < FINISHED; from += BATCH_SIZE)
    await insert(Array.from({ length: BATCH_SIZE }, (_, i) => `paid-${from + i}`));
}

/** Adds a job whose page has to work out which of many ticks in a time zone can run again. */
async function addSkipped(pawl: Pawl): Promise<void> {
  await pawl.skipJob('skipped', { through: Date.now() - 1000 * HOUR_MS, create: true });
  pawl.every('skipped', '0 * * * *', () => {}, {
    onCrash: 'repeat',
    catchUpMs: HOUR_MS,
    timezone: 'Europe/Berlin',
  });
  while ((await pawl.inspect('skipped')).job?.status !== 'stopped') await sleep(100);
  await pawl.skipJob('skipped');
}

async function measure(kind: string, url: string): Promise<void> {
  const { once, onceStore, sqliteOnceStore } = await TODAY.load('pawl/fences/once');
  const pawl = await connected(TODAY, url);
  const store =
    kind === 'SQLite'
      ? sqliteOnceStore(resources.use(new DatabaseSync(url, { timeout: 5000 })))
      : resources.use(onceStore(url));
  const fail = () => Promise.reject(new Error('The provider is down.'));
  await pawl.acquire('busy', { ttlMs: QUEUE_TTL_MS });
  await addSkipped(pawl);
  const queueing = new AbortController();
  const { signal } = queueing;
  setMaxListeners(0, signal);
  const add = async (id: number) => {
    await pawl.oncePer(`job-${id}`, { everyMs: 86_400_000 }, id % 10 === 0 ? fail : () => {}).catch(() => {});
    pawl.acquire('busy', { owner: { tenant: `tenant-${id}` }, ttlMs: QUEUE_TTL_MS, signal }).catch(() => {});
    await once(store, `failed-${id}`, fail, { onCrash: 'refuse' }).catch(() => {});
  };

  const rows = Object.keys(VIEWS).map((view): [string, ...number[]] => [view]);
  let count = 0;
  for (const size of SIZES) {
    while (count < size) await Promise.all(Array.from({ length: 20 }, () => add(++count)));
    while ((await pawl.inspect('busy')).waiting < count) await sleep(100);
    const last = String(Math.max(0, count - 50));
    for (const [i, paths] of Object.values(VIEWS).entries())
      rows[i].push(
        await medianMs(async () => {
          // A new server has nothing in its caches, which is the slowest case.
          const server = await serve(TODAY, url);
          return timeMs(() =>
            Promise.all(paths.map((path) => load(server.url, path.replace('LAST', last)))),
          ).finally(server.kill);
        }),
      );
  }
  printTable(`${kind}: the first load of each view on a new server, in ms`, [
    ['', ...SIZES.map((size) => `${size} jobs, runs and waiters`), 'growth'],
    ...rows.map(([view, smallMs, largeMs]) => [view, smallMs, largeMs, largeMs / smallMs]),
  ]);

  queueing.abort();
  while ((await pawl.inspect('busy')).waiting > 0) await sleep(100);
  await addFinished(url);
  const scanMs = await medianMs(() => timeMs(() => store.list()));
  const server = await serve(TODAY, url);
  const scans = new Set<number | undefined>();
  const untilMs = performance.now() + WATCH_MS;
  const watch = async () => {
    for (; performance.now() < untilMs; await sleep(2000))
      scans.add((await load(server.url, 'v1/once?limit=50')).readAtMs);
  };
  const scrape = async () => {
    for (; performance.now() < untilMs; await sleep(WATCH_MS / 8))
      await (await fetch(`${server.url}/metrics`)).text();
  };
  await Promise.all([scrape(), ...Array.from({ length: VIEWERS }, watch)]);
  await server.kill();
  printTable(
    `${kind}: ${VIEWERS} viewers and Prometheus for ${WATCH_MS / 1000} s, with ${FINISHED} finished records`,
    [
      ['', 'ms for a scan', 'scans', '% of the time'],
      ['', scanMs, scans.size, (100 * scanMs * scans.size) / WATCH_MS],
    ],
  );
}

await suite(true, async () => {
  if (isChosen('SQLite')) await measure('SQLite', join(resources.use(temporaryFolder()).path, 'app.db'));
  for (const { kind, start } of ONCE_DATABASES) await measure(kind, await start({ withLocks: true }));
});
