import { DatabaseSync } from 'node:sqlite';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { engineOf, type Store } from '../stores.ts';

/** A client of the application's database. It has one connection, which stays open until the writer kills itself. */
export function clientOf({ kind, address }: Store) {
  if (kind === 'sqlite') return new DatabaseSync(address);
  if (kind === 'postgres') return new Pool({ connectionString: address, max: 1 });
  return engineOf(kind) === 'mysql'
    ? createPool({ uri: address, connectionLimit: 1 })
    : new MongoClient(address);
}
