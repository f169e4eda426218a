import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ownPool } from '../../../src/engines/postgres/connection.ts';
import { urlForPg } from '../../../src/engines/postgres/url.ts';
import { withConvertedTimeouts } from '../../../src/input/postgres-timeouts.ts';
import { havePostgres, PostgresServer } from '../../support/servers/postgres-server.ts';
import { expectWarning } from '../../support/warnings.ts';

it.each([
  ['30s', '30000'],
  ['0.5s', '500'],
  ['2%20min', '120000'],
  ['1h', '3600000'],
  ['1500us', '2'],
  ['30d', '2147483647'],
  ['250ms', '250ms'],
  ['0s', '0s'],
  ['30000', '30000'],
])('gives pg lock_timeout=%s as %s', (given, sent) => {
  const url = (value: string) => `postgres://db/app?lock_timeout=${value}`;
  expect(withConvertedTimeouts({ connectionString: url(given) })).toEqual({ connectionString: url(sent) });
});

describe.skipIf(!havePostgres())("statement_timeout=30s means 30 seconds on Pawl's connections", () => {
  const server = new PostgresServer();
  beforeAll(() => server.start(), 60_000);
  afterAll(() => server.stop());
  const url = () => `postgres://postgres@127.0.0.1:${server.port}/postgres?statement_timeout=30s`;

  async function timeoutIn(pool) {
    onTestFinished(() => pool.end());
    const client = await pool.connect();
    return (await client.query('SHOW statement_timeout').finally(() => client.release())).rows;
  }

  it('in a connection string, which connect, onceStore and the command read alike', async () => {
    expectWarning('PAWL_CONNECTION_STRING', 'statement_timeout');
    const connectionString = await urlForPg('address', { scheme: 'postgres', url: url() });
    expect(await timeoutIn(new pg.Pool({ connectionString }))).toEqual([{ statement_timeout: '30s' }]);
  });

  it("in the application's pool", async () => {
    const pool = await ownPool(new pg.Pool({ connectionString: url() }));
    expect(await timeoutIn(pool)).toEqual([{ statement_timeout: '30s' }]);
  });
});
