import { describe, it } from 'vitest';
import { havePostgres, PostgresServer } from '../engines/postgres-server.ts';
import { sufferFaultsOfOne } from './faults.ts';

describe.skipIf(!havePostgres())('faults around a Postgres', () => {
  it('S1–S8: hold while nodes are paused, networks cut and the server killed', async () => {
    await sufferFaultsOfOne(new PostgresServer(), {
      address: (port) => `postgres://postgres@127.0.0.1:${port}/postgres`,
      ttlMs: 1000,
      downMs: 1500,
    });
  }, 180_000);
});
