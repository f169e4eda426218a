import { MongoClient } from 'mongodb';
import pg from 'pg';
import postgres from 'postgres';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { mongodbEngine } from '../../src/engines/mongodb/index.ts';
import { postgresEngine } from '../../src/engines/postgres/index.ts';
import { connect } from '../../src/index.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { freePort } from '../support/servers/server-tools.ts';

const SHARED = { code: 'PAWL_INVALID_ARGUMENT', retryable: false, message: expect.stringContaining('keep') };

/** The check comes before the connection, so no server listens. */
const failureAt = async (where: (host: string) => unknown) =>
  connect(where(`127.0.0.1:${await freePort()}`)).then(
    (pawl) => pawl.close(),
    (error) => error,
  );

async function runsTick(where: unknown, options = {}): Promise<boolean> {
  await using pawl = await connect(where, options);
  return (await pawl.oncePer('billing', new Date('2026-01-31'), () => {})).ran;
}

it.each([
  ['postgres://u:secret@HOST/app?schema=staging&connection_limit=5', 'schema=staging'],
  ['postgres://u:secret@HOST/app?currentSchema=qa', 'currentSchema=qa'],
  ['postgres://u:secret@HOST/app?options=-c%20search_path%3Dtenant,public', 'search_path=tenant,public'],
  ['postgres://u:secret@HOST?dbname=staging', 'dbname=staging'],
  ['mysql://u:secret@HOST/app?database=staging', 'database=staging'],
  ['mysql://u:secret@HOST/app?table-prefix=qa', 'table-prefix=qa'],
  ['redis://:secret@HOST?namespace=staging', 'namespace=staging'],
  ['redis://:secret@HOST?key_prefix=staging', 'key_prefix=staging'],
  ['redis://:secret@HOST?keyprefix=public', 'keyprefix=public'],
  ['redis://:secret@HOST/0?db=1', 'db=1'],
  ['mongodb://u:secret@HOST/', 'default database "test"'],
])('J1: rejects %s, whose store other environments would share', async (address, cause) => {
  const error = await failureAt((host) => address.replace('HOST', host));
  expect(error).toMatchObject(SHARED);
  expect(error.message).toContain(cause);
  expect(error.message).not.toContain('secret');
});

it.each([
  ["a pool's options", (url) => new pg.Pool({ connectionString: url, options: '--search-path=review' })],
  ["a pool's URL", (url) => new pg.Pool({ connectionString: `${url}?schema=review` })],
  ['postgres.js', (url) => postgres(url, { connection: { search_path: 'review' } })],
  ['PGOPTIONS', (url) => vi.stubEnv('PGOPTIONS', '-c search_path=review') && url],
])('J1: rejects a schema from %s', async (_, open) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await failureAt((host) => open(`postgres://u@${host}/app`))).toMatchObject(SHARED);
});

it.each([
  'postgres://u@HOST/app?schema=public&pgbouncer=true',
  'postgres://u@HOST/app?dbname=app&options=-c%20statement_timeout%3D5',
  'mysql://u@HOST/app?database=app',
  'redis://HOST/2?keyPrefix=staging:',
  'redis://HOST?db=2',
])('accepts %s', async (address) => {
  expect((await failureAt((host) => address.replace('HOST', host)))?.code).not.toBe(SHARED.code);
});

describe('J1: an existing store is rejected too, until it is named', () => {
  it.skipIf(!havePostgres())('on Postgres', async () => {
    const server = new PostgresServer();
    await server.start();
    onTestFinished(() => server.stop());
    const url = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
    const staging = `${url}?schema=staging`;
    await runsTick(url);
    await expect(postgresEngine({ pool: new pg.Pool({ connectionString: staging }) })).rejects.toMatchObject(
      SHARED,
    );
    expect(await runsTick(staging, { schema: 'pawl' })).toBe(false);
    expect(await runsTick(staging, { schema: 'staging_locks' })).toBe(true);
  });

  it.skipIf(!haveMongodb())('on MongoDB', async () => {
    const server = new MongodbReplicaSet();
    await server.start();
    const [named, client, admin] = ['/test', '/', '/admin'].map(
      (path) => new MongoClient(server.address.replace('/test', path)),
    );
    onTestFinished(() =>
      Promise.all([named, client, admin].map((each) => each.close())).then(() => server.stop()),
    );
    await runsTick(named);
    for (const each of [client, admin]) await expect(connect(each)).rejects.toMatchObject(SHARED);
    expect(await runsTick(await mongodbEngine({ client, database: 'test' }))).toBe(false);
    expect(await runsTick(await mongodbEngine({ client, database: 'staging' }))).toBe(true);
  });
});
