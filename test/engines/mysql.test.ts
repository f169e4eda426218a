import { createPool as callbackPool } from 'mysql2';
import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { describe, expect, it } from 'vitest';
import { mysqlEngine } from '../../src/engines/mysql/index.ts';
import { connect } from '../../src/index.ts';
import { freePort } from './server-tools.ts';

const at = `127.0.0.1:${await freePort()}`;

describe('the MySQL engine refuses', () => {
  it.each([
    [`mysql://app:s3cret@${at}`, /a database/],
    [`mariadb://app:s3cret@${at}/`, /a database/],
    [`mysql://app:s3cret@${at}/app?ssl-mode=REQUIRED`, /mysql2 ignores "ssl-mode"/],
    [`mysql://app:s3cret@${at}/app?sslaccept=strict`, /mysql2 ignores "sslaccept"/],
    [`mysql://app:s3cret@${at}/app?ssl=true`, /ssl=\{\}/],
    [`mysql://app:s3cret%@${at}/app`, /mysql2 accepts/],
    [`mysql://app:s3cret#1@${at}/app`, /percent-encoded/],
  ])('the address %s, without showing its password', async (address, why) => {
    const error = await connect(address).catch((each) => each);
    expect(error).toMatchObject({ code: 'PAWL_INVALID_ARGUMENT', message: expect.stringMatching(why) });
    expect(error.message).not.toContain('s3cret');
  });

  it.each([
    ['a pool without a database', () => ({ client: createPool(`mysql://${at}`) }), /no database/],
    ['a pool with callbacks', () => ({ client: callbackPool(`mysql://${at}/app`) }), /pool\.promise\(\)/],
    ['a pool of Postgres', () => ({ client: new Pool() }), /client of postgres/],
    ['no client', () => ({}), /client/],
    ['a prefix that is no name', () => ({ client: `mysql://${at}/app`, prefix: 'a;b' }), /prefix/],
  ])('%s', async (_, options, why) => {
    await expect(mysqlEngine(options())).rejects.toMatchObject({
      code: 'PAWL_INVALID_ARGUMENT',
      message: expect.stringMatching(why),
    });
  });
});

it('L5: where no MySQL listens, the error is definite', async () => {
  await expect(connect(`mysql://${at}/app`)).rejects.toMatchObject({
    code: 'PAWL_ENGINE_UNAVAILABLE',
    outcome: 'definite',
    message: expect.stringContaining('ECONNREFUSED'),
  });
});
