import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { mysqlFence } from 'pawl/fences/mysql';
import { mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { postgresFence } from 'pawl/fences/postgres';
import { OpeningRelay } from '../../support/opening-relay.ts';
import { CELLS } from '../cells.ts';
import { mysql2, pgPool, WITH_ERROR_LISTENER } from '../clients/drivers.ts';
import { knex } from '../clients/knex.ts';
import { prismaOnPool } from '../clients/prisma.ts';
import { newName } from '../databases/database.ts';
import { closeLater, repeat, sweep } from './sweep.ts';

/* The connections that an SQL library opens for a fenced transaction or for `once`. */

const DIALECTS = {
  postgres: { admin: pgPool, fence: postgresFence, store: postgresOnceStore, rowsOf: ({ rows }) => rows },
  mysql: { admin: mysql2, fence: mysqlFence, store: mysqlOnceStore, rowsOf: ([rows]) => rows },
};

/** Each returns the call that a row repeats. */
const USES = {
  async 'fenced transactions'({ client, dialect, count, cleanup }) {
    const pawl = cleanup.use(await connect(memoryEngine(), { log() {} }));
    const [name, fence] = [randomUUID(), dialect.fence()];
    const stale = await pawl.withLock(name, ({ token }) => token);
    return async () => {
      const id = randomUUID();
      const write = async (tx) => void (await client.run(tx, `INSERT INTO payment VALUES ('${id}')`));
      await pawl.transaction(name, client.db, write).catch(async (error) => {
        if (error.code !== 'PAWL_WRITE_UNKNOWN')
          assert.equal(await count(id), 0, 'a failed transaction was saved');
        throw error;
      });
      await fence.transaction(client.db, name, stale, write).then(
        () => assert.fail('a stale token was accepted'),
        (error) => error.code === 'PAWL_STALE_TOKEN' || Promise.reject(error),
      );
      assert.equal(await count(id), 1, 'a successful transaction was lost');
    };
  },
  async once({ client, dialect }) {
    const store = dialect.store(client.db);
    const pay = (key, result) => once(store, key, () => result, { onCrash: 'refuse' });
    const paid = randomUUID();
    await repeat(() => pay(paid, 'paid'));
    return async () => {
      assert.equal(await pay(paid, 'paid again'), 'paid', 'an operation ran twice');
      await pay(randomUUID(), 'paid');
    };
  },
};

/** What a library does by itself. This shows whether a failure is Pawl's. */
const CONTROLS = {
  'fenced transactions':
    ({ client }) =>
    () =>
      client.transaction(async (tx) => void (await client.run(tx, 'SELECT 1'))),
  once:
    ({ client }) =>
    async () =>
      client.run(client.db, 'SELECT 1'),
};

/** `known-issues.md` asks for an error listener in these cases. */
function documentedSettings(library: string, use: string) {
  if (library === 'MikroORM, Kysely dialect') return { options: WITH_ERROR_LISTENER };
  const needsListener =
    library.startsWith('Kysely') || (library === 'Knex, connectionPool' && use === 'once');
  return needsListener ? { driver: WITH_ERROR_LISTENER } : {};
}

async function chooseTenant(client) {
  await client.query('SET ROLE postgres');
  await client.query('SET search_path = tenant, public');
}

const FURTHER_SETUPS = {
  "Prisma, the application's pool": prismaOnPool,
  'pg, a role and schema from onConnect': (address) =>
    pgPool({ ...address, driver: { onConnect: chooseTenant } }),
  'Knex, searchPath': (address) => knex({ ...address, options: { searchPath: ['tenant', 'public'] } }),
};

/** A client with a single connection opens it before Pawl sees it, and never opens another. */
const LIBRARIES = [
  ...CELLS.filter(
    ({ database, lacks }) => /^(Postgres|MySQL|MariaDB)$/.test(database) && !lacks.reconnection,
  ),
  ...Object.entries(FURTHER_SETUPS).map(([library, connect]) => ({ library, database: 'Postgres', connect })),
];

async function rowsOf(cell, use: string, prepare, server) {
  const kind = cell.database === 'Postgres' ? 'postgres' : 'mysql';
  const dialect = DIALECTS[kind];
  const name = newName();
  const url = new URL(name, server.url).href;
  await (await dialect.admin(server)).db.query(`CREATE DATABASE ${name}`);
  const { db: admin } = await dialect.admin({ url });
  await admin.query('CREATE TABLE payment (id char(36))');
  if (kind === 'postgres') await admin.query('CREATE SCHEMA tenant');
  const count = async (id) =>
    dialect.rowsOf(await admin.query(`SELECT 1 FROM payment WHERE id = '${id}'`)).length;
  const settings = kind === 'postgres' && documentedSettings(cell.library, use);
  return sweep(async (cleanup) => {
    const relay = cleanup.use(new OpeningRelay(kind));
    const client = await cell.connect({ dialect: kind, url: await relay.urlTo(url), ...settings });
    closeLater(cleanup, client.close);
    const call = await prepare({ client, dialect, count, cleanup });
    await repeat(call);
    return { relay, provoke: () => relay.cut(), call, faultMs: 50 };
  });
}

export const SUBJECTS = LIBRARIES.flatMap((cell) =>
  Object.keys(USES).map((use) => ({
    title: `${use} with ${cell.library}`,
    server: cell.database.toLowerCase(),
    isInBun: cell.isInBun,
    // One row at a time, so that we know which of them has caused a crash.
    concurrency: 1,
    rows: (server) => rowsOf(cell, use, USES[use], server),
    rowsWithoutPawl: (server) => rowsOf(cell, use, CONTROLS[use], server),
  })),
);
