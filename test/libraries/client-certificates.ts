import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { CELLS } from './cells.ts';
import { WITH_ERROR_LISTENER } from './clients/drivers.ts';
import { HOST, newName } from './databases/database.ts';
import { relayTo } from './databases/relay.ts';
import { eventually } from './eventually.ts';

/* The check of `client-certificates.test.ts`. It doesn't use Vitest, so that Bun can run this file as a program. */

const read = (name: string) => readFileSync(new URL(`../server/tls/${name}.pem`, import.meta.url), 'utf8');

/** New TLS settings with a client certificate. */
export const newTlsSettings = () => ({ ca: read('ca'), cert: read('client'), key: read('client-key') });

/** What to add to the address of an SQL library, so that it uses the TLS settings `ssl`. */
async function sqlSettings(library: string, { dialect, url, port }, ssl) {
  const connection = { host: HOST, port, user: 'app', database: 'test', ssl };
  if (library === 'Prisma' && dialect === 'mysql') return { url: { ...connection, connectionLimit: 1 } };
  if (library === 'Prisma 8')
    return { options: { pg: new (await import('pg')).Pool(connection).on('error', () => {}) } };
  if (library.includes('Bun')) return { url: `${url}?sslmode=verify-full`, driver: { tls: ssl } };
  // Even without Pawl, this version loses a key that today's `pg-pool` has hidden.
  if (library === 'pg, oldest') return { driver: { ssl: { secureContext: createSecureContext(ssl) } } };
  const options = {
    Knex: { connection },
    TypeORM: { ssl },
    Sequelize: { dialectOptions: { ssl } },
    MikroORM: { driverOptions: { ssl } },
    'MikroORM, Kysely dialect': { ssl, ...WITH_ERROR_LISTENER },
    'MikroORM, oldest': { driverOptions: { connection: { ssl } } },
  };
  const needsListener = dialect === 'postgres' && /^(Kysely|Knex, connectionPool)/.test(library);
  return { options: options[library], driver: { ssl, ...(needsListener && WITH_ERROR_LISTENER) } };
}

const sql = (dialect: string, slowStatement: string) => ({
  async address(library, port, ssl) {
    const address = { dialect, url: `${dialect}://app@${HOST}:${port}/test`, port };
    return { ...address, ...(await sqlSettings(library, address, ssl)) };
  },
  // A client from `adapt` only has the methods of an adapter.
  query: ({ db, run }) => db.pawlHandle?.rows('SELECT 1') ?? run(db, 'SELECT 1'),
  hang: ({ run }, tx) => run(tx, slowStatement),
});

const DATABASES = {
  Postgres: sql('postgres', 'SELECT 1 FROM pg_sleep(30)'),
  MySQL: sql('mysql', 'DO SLEEP(30)'),
  MongoDB: {
    address: (_library, port, driver) => ({
      url: `mongodb://${HOST}:${port}/shop?directConnection=true&tls=true`,
      driver,
    }),
    query: (client) => client.writeUnfenced(0),
    async hang({ db }, session) {
      const tokens = (db.getClient?.() ?? db).db().collection('pawl_fence');
      await tokens.findOne({ $where: 'sleep(30000)' }, { session });
    },
  },
  Redis: {
    address(library, port, tls) {
      const account = library.startsWith('node-redis')
        ? { socket: { host: HOST, port, tls: true, ...tls } }
        : { tls };
      return { topology: 'single', port, account };
    },
    query: (client) => client.writeUnfenced(0),
  },
};

/** Makes Pawl open each kind of connection with the client's settings: for its locks, and to stop a statement at `maxHoldMs`. */
async function usePawl(client, hang, storesLocks: boolean): Promise<void> {
  await using pawl = await eventually(() =>
    connect(storesLocks ? client.db : memoryEngine()).catch((error) => {
      if (!error.message.startsWith("Pawl can't store its locks through")) throw error;
      return connect(memoryEngine());
    }),
  );
  const name = newName();
  await eventually(() => pawl.transaction(name, client.db, () => []));
  if (hang === undefined) return;
  const cutOff = pawl.transaction(name, { maxHoldMs: 1500 }, client.db, (tx) => hang(client, tx));
  await assert.rejects(cutOff, /maxHoldMs/);
  // This waits until the statement has stopped.
  await eventually(() => pawl.transaction(name, client.db, () => {}));
}

/** Checks that a library's TLS settings are unchanged after Pawl has used it, and that it can open a new connection. */
export async function checkCertificate({ library, database, port }): Promise<void> {
  const cell = CELLS.find((each) => each.library === library && each.database === database);
  const { address, query, hang } = DATABASES[database];
  const [relay, settings] = [await relayTo(port), newTlsSettings()];
  const client = await eventually(async () => cell.connect(await address(library, relay.port, settings)));
  try {
    await eventually(() => query(client));
    const before = Object.getOwnPropertyDescriptors(settings);
    // Knex has no settings with a `connectionPool`, so Pawl would look for its locks on a server that isn't the test's.
    await usePawl(client, hang, library !== 'Knex, connectionPool');
    relay.cut();
    await eventually(() => query(client));
    assert.deepEqual(Object.getOwnPropertyDescriptors(settings), before);
  } finally {
    await client.close();
    relay.close();
  }
}

if (import.meta.main) {
  await checkCertificate(JSON.parse(process.argv[2]));
  process.exit(0);
}
