import { DatabaseSync } from 'node:sqlite';
import {
  mongodbOnceStore,
  mysqlOnceStore,
  once,
  postgresOnceStore,
  sqliteOnceStore,
} from '../../src/once/index.ts';

/* Starts one payment for each key, and is killed while all of them are under way. Arguments: the database, then the keys. */

const [address, ...keys] = process.argv.slice(2);

async function openStore() {
  if (address.startsWith('postgres:'))
    return postgresOnceStore(new (await import('pg')).Pool({ connectionString: address }));
  if (address.startsWith('mysql:'))
    return mysqlOnceStore((await import('mysql2/promise')).createPool(address));
  if (address.startsWith('mongodb:'))
    return mongodbOnceStore(new (await import('mongodb')).MongoClient(address));
  return sqliteOnceStore(new DatabaseSync(address));
}

const store = await openStore();
let started = 0;
function charge() {
  if (++started === keys.length) process.kill(process.pid, 'SIGKILL');
  return new Promise(() => {});
}
await Promise.all(keys.map((key) => once(store, key, charge, { onCrash: 'refuse', runMs: 200 })));
