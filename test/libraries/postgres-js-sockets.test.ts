import { symlink } from 'node:fs/promises';
import postgres from 'postgres';
import oldestPostgres from 'postgres-oldest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

describe.skipIf(!havePostgres()).each([
  [4, postgres],
  [3, oldestPostgres],
])('postgres.js %i, with the sockets of two servers in one directory', (_, open) => {
  const [one, other] = [new PostgresServer(), new PostgresServer()];
  const socket = ({ port }, folder = one.folder) => `${folder}/.s.PGSQL.${port}`;
  beforeAll(async () => {
    await Promise.all([one.start(), other.start()]);
    await symlink(socket(other, other.folder), socket(other));
  });
  afterAll(() => Promise.all([one.stop(), other.stop()]));

  async function expectLocksOn({ port }, options) {
    await using pawl = await connect(open({ user: 'postgres', port, ...options }));
    await using rival = await connect(`postgres://postgres@127.0.0.1:${port}/postgres`);
    await pawl.acquire('a');
    expect(await rival.tryAcquire('a')).toBeNull();
  }

  it('S2: rejects a client whose path and port name different servers', async () => {
    await expect(expectLocksOn(one, { path: socket(other) })).rejects.toThrow(`Add port: ${other.port}`);
  });

  it('accepts it if they agree, or if the host is the directory', async () => {
    await expectLocksOn(other, { path: socket(other) });
    await expectLocksOn(other, { host: one.folder });
  });
});
