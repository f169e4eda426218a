import { setImmediate } from 'node:timers/promises';
import { queryObjects } from 'node:v8';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { mysqlFence } from 'pawl/fences/mysql';
import { mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { postgresFence } from 'pawl/fences/postgres';
import { CELLS } from './cells.ts';

/*
 * Repeats each kind of call with one library, and prints the number of objects in this process after N and after 10 N rounds. The
 * calls run one after the other, so a pool keeps lending the same connection. A listener counts as an object too.
 */

const { library, database, address, rounds } = JSON.parse(process.argv[2]);
const cell = CELLS.find((each) => each.library === library && each.database === database);
const [client, pawl] = [await cell.connect(address), await connect(memoryEngine())];
const { db } = client;

/** Counting objects stops the process for a while. */
const LONG_MS = 3_600_000;
const lease = await pawl.acquire('invoice', { ttlMs: LONG_MS });
const limited = await pawl.acquire('other', { ttlMs: LONG_MS, maxHoldMs: LONG_MS });
const fence = { postgres: postgresFence, mysql: mysqlFence }[address.dialect]?.();
const store = { postgres: postgresOnceStore, mysql: mysqlOnceStore }[address.dialect]?.(db);
const failure = new Error('The callback has failed.');
const fail = () => {
  throw failure;
};
let count = 0;

async function round() {
  count += 1;
  await lease.transaction(db, (tx) => client.write(tx, 1));
  await limited.transaction(db, (tx) => client.write(tx, 2));
  await lease.transaction(db, fail).catch((error) => error === failure || Promise.reject(error));
  if (!cell.lacks.fenceCall) await client.transaction((tx) => lease.fence(tx));
  await fence?.raise(db, 'invoice', lease);
  if (store) await once(store, `key ${count}`, () => 'sent', { onCrash: 'repeat', runMs: 60_000 });
}

async function objectsAfter(total: number): Promise<number> {
  while (count < total) await round();
  // Native statements need two collections: the first makes their finalizers due, and the count removes what those let go of.
  await setImmediate();
  globalThis.gc();
  await setImmediate();
  await setImmediate();
  return queryObjects(Object);
}

// Two libraries have bounded caches of their own, which must be full before the first count: Prisma remembers its last 100
// transactions, and postgres.js 4 the last 2,000 texts of statements.
if (library === 'Prisma') for (let i = 0; i < 100; i += 1) await client.transaction(async () => {});
if (library.endsWith('postgres.js'))
  await client.transaction((tx) =>
    Promise.all(Array.from({ length: 2000 }, (_, i) => client.run(tx, `SELECT ${i}`))),
  );

console.log(JSON.stringify([await objectsAfter(rounds), await objectsAfter(10 * rounds)]));
process.exit(0);
