import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { havePgpool, Pgpool } from '../support/servers/postgres-poolers.ts';
import { HOST } from './databases/database.ts';
import { expectRetry } from './outages/turned-away.ts';
import { inBun } from './run-in-bun.ts';

class PgpoolForOneClient extends Pgpool {
  protected override run(...args) {
    appendFileSync(join(this.folder, 'pgpool.conf'), 'num_init_children = 3\nreserved_connections = 2\n');
    return super.run(...args);
  }
}

// Pgpool sends its error in place of the response to a request for TLS, and no driver reads it there.
describe.skipIf(!havePgpool())('once behind a full Pgpool-II', () => {
  const pgpool = new PgpoolForOneClient();
  const url = (mode: string) => `postgres://postgres@${HOST}:${pgpool.port}/postgres?sslmode=${mode}`;
  beforeAll(async () => {
    await pgpool.start();
    await new pg.Client(url('disable')).on('error', () => {}).connect();
  }, 600_000);
  afterAll(() => pgpool.stop());

  describe.each(['disable', 'verify-full'])('with sslmode=%s', (mode) => {
    it.each(['pgPool', 'postgresJs'])('retries through %s', (driver) => expectRetry(driver, url(mode)));
    it('retries through Bun.SQL', () => inBun('outages/turned-away.ts', url(mode)));
  });
});
