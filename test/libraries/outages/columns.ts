import { MongoClient } from 'mongodb';
import { createConnection } from 'mysql2/promise';
import { mongodbOnceStore, mysqlOnceStore, postgresOnceStore } from 'pawl/fences/once';
import pg from 'pg';
import { HOST } from '../databases/database.ts';
import { forwardTo } from '../databases/relay.ts';

/*
 * What can go wrong on each database. A function in `outages` begins one, and returns a function that ends it. Those in `lasting`
 * cause an error that no retry can cure. Each test has its own database user and its own table, which are both called `name`.
 */

const NETWORK = {
  'connections are refused': ({ relay }) => relay.close(),
  // This is also all that a full MongoDB server does.
  'connections are accepted and closed': ({ relay }) => relay.divert((socket) => socket.resume().end()),
  'connections are accepted and reset': ({ relay }) => relay.divert((socket) => socket.resetAndDestroy()),
  'connecting times out': ({ relay }) => relay.divert((socket) => socket.resume()),
};

const divertTo =
  (server: string) =>
  ({ relay, ports }) =>
    relay.divert(forwardTo(ports[server]));

/** Responds to a login as Neon's proxy does, which replaces the server's code with that of an internal error. */
function refuseWithoutCode(socket) {
  const fields = 'SFATAL\0CXX000\0Mthe database system is starting up\0\0';
  const head = Buffer.from([0x45, 0, 0, 0, 4 + fields.length]);
  socket.once('data', () => socket.end(Buffer.concat([head, Buffer.from(fields)])));
}

const BUSY_POOL = "the application's pool is busy";
export const ENDED_POOL = 'the pool was ended';

/** One transaction takes the only connection, and a second one fills the pool's queue. */
async function occupyPool({ client }) {
  const [began, ended] = [Promise.withResolvers(), Promise.withResolvers()];
  const first = client.transaction(() => {
    began.resolve();
    return ended.promise;
  });
  await Promise.race([began.promise, first]);
  const both = Promise.allSettled([first, client.transaction(async () => {})]);
  return () => {
    ended.resolve();
    return both;
  };
}

const endPool = ({ close }) => close();

/** A trigger makes the server send the error for one test's table alone. */
export const raiseInPostgres =
  (condition: string) =>
  ({ admin, name }) =>
    admin(`CREATE FUNCTION ${name}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ${condition}; END';
      CREATE TRIGGER fail BEFORE INSERT ON ${name}.${name} EXECUTE FUNCTION ${name}()`);
export const raiseInMysql =
  (errno: number) =>
  ({ admin, name }) =>
    admin(`CREATE TRIGGER ${name}.fail BEFORE INSERT ON ${name}.${name}
      FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = ${errno}`);

const POSTGRES = {
  dialect: 'postgres',
  url: (name, port) => `postgres://${name}@${HOST}:${port}/postgres`,
  store: (db, name) => postgresOnceStore(db, { table: `${name}.${name}` }),
  createUser: (name) => `CREATE ROLE ${name} LOGIN; CREATE SCHEMA AUTHORIZATION ${name}`,
  async admin(port, text) {
    const client = new pg.Client({ host: HOST, port, user: 'postgres' });
    await client.connect();
    await client.query(text).finally(() => client.end());
  },
  outages: {
    ...NETWORK,
    [BUSY_POOL]: occupyPool,
    'the server has no free connection': divertTo('full'),
    'PgBouncer accepts no more clients': divertTo('fullPooler'),
    'PgBouncer has no free connection': divertTo('busyPooler'),
    'a proxy reports a restart as an internal error': ({ relay }) => relay.divert(refuseWithoutCode),
    async 'the user has no free connection'({ admin, name, relay }) {
      await admin(`ALTER ROLE ${name} CONNECTION LIMIT 0`);
      relay.cut();
      return () => admin(`ALTER ROLE ${name} CONNECTION LIMIT -1`);
    },
  },
  lasting: {
    [ENDED_POOL]: endPool,
    'a privilege is missing': ({ admin, name }) => admin(`REVOKE ALL ON ${name}.${name} FROM ${name}`),
    'the database is full': raiseInPostgres('disk_full'),
    'the database is read-only': raiseInPostgres('read_only_sql_transaction'),
    'the server has an internal error': raiseInPostgres('internal_error'),
  },
};

const MYSQL = {
  dialect: 'mysql',
  url: (name, port) => `mysql://${name}@${HOST}:${port}/${name}`,
  store: (db, table) => mysqlOnceStore(db, { table }),
  createUser: (name) =>
    `CREATE DATABASE ${name}; CREATE USER ${name}@'${HOST}'; GRANT ALL ON ${name}.${name} TO ${name}@'${HOST}'`,
  async admin(port, text) {
    const connection = await createConnection({ host: HOST, port, user: 'root', multipleStatements: true });
    await connection.query(text).finally(() => connection.end());
  },
  outages: {
    ...NETWORK,
    [BUSY_POOL]: occupyPool,
    'the server has no free connection': divertTo('full'),
    async 'the user has no free connection'({ admin, name, ports, relay }) {
      // The server only counts the connections that were opened under a limit.
      await admin(`ALTER USER ${name}@'${HOST}' WITH MAX_USER_CONNECTIONS 1`);
      const other = await createConnection(MYSQL.url(name, ports.healthy));
      relay.cut();
      return () => other.end();
    },
  },
  lasting: {
    [ENDED_POOL]: endPool,
    'a privilege is missing': ({ admin, name }) =>
      admin(`REVOKE INSERT ON ${name}.${name} FROM ${name}@'${HOST}'`),
    'the database is full': raiseInMysql(1114),
    'the database is read-only': raiseInMysql(1290),
    "the user's quota for this hour is used up": raiseInMysql(1226),
  },
};

const MONGODB = {
  dialect: 'mongodb',
  // Without `directConnection`, the driver would learn the member's own port, and go around the relay.
  url: (name, port) =>
    `mongodb://${name}:${name}@${HOST}:${port}/test?authSource=admin&directConnection=true`,
  store: (db, collection) => mongodbOnceStore(db, { collection }),
  createUser: (name) => ({ createUser: name, pwd: name, roles: ['root'], mechanisms: ['SCRAM-SHA-1'] }),
  async admin(port, command) {
    await using client = new MongoClient(MONGODB.url('root', port));
    await client.db('admin').command(command);
  },
  outages: {
    ...NETWORK,
    async [BUSY_POOL]({ client: { db } }) {
      // A transaction doesn't keep a connection, but this command does while it waits for a change in the replica set.
      const admin = (db.getClient?.() ?? db).db('admin');
      const options = { promoteLongs: false };
      const { topologyVersion } = await admin.command({ hello: 1 }, options);
      const waiting = admin.command({ hello: 1, topologyVersion, maxAwaitTimeMS: 1500 }, options);
      return () => waiting;
    },
  },
  lasting: {
    [ENDED_POOL]: endPool,
    'a privilege is missing': ({ admin, name }) => admin({ revokeRolesFromUser: name, roles: ['root'] }),
  },
};

export const DATABASES = { Postgres: POSTGRES, MySQL: MYSQL, MariaDB: MYSQL, MongoDB: MONGODB };
