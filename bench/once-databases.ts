import { MYSQL_SERVERS } from '../test/engines/mysql/mysql-fixture.ts';
import { haveMongodb, MongodbReplicaSet, MongodbServer } from '../test/support/servers/mongodb-server.ts';
import { havePostgres, PostgresServer } from '../test/support/servers/postgres-server.ts';
import { started } from './resources.ts';
import { isChosen } from './settings.ts';
import { withoutTls } from './tls.ts';

/** A server that `onceStore` supports. */
export interface OnceDatabase {
  readonly kind: string;
  /** Starts the server for the running suite. @returns its URL */
  start(options?: { readonly withLocks: boolean }): Promise<string>;
}

const postgres: OnceDatabase = {
  kind: 'Postgres',
  start: async () =>
    `postgres://postgres@127.0.0.1:${(await started(new PostgresServer(['fsync = on']))).port}/postgres`,
};
const mongodb: OnceDatabase = {
  kind: 'MongoDB',
  start: async (options) =>
    (await started(options?.withLocks ? new MongodbReplicaSet() : new MongodbServer())).address,
};
const mysql = MYSQL_SERVERS.map(({ kind, Server }) => ({
  kind,
  start: async () => withoutTls((await started(new Server())).address),
}));

/** The servers that this machine has, and that `--database` has chosen. */
export const ONCE_DATABASES: readonly OnceDatabase[] = [
  ...(havePostgres() ? [postgres] : []),
  ...mysql,
  ...(haveMongodb() ? [mongodb] : []),
].filter(({ kind }) => isChosen(kind));
