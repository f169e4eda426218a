import { afterAll, beforeAll, describe, it } from 'vitest';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { PLAIN_CLIENTS } from './openings/redis-clients.ts';
import { staysInDatabase } from './redis-select.ts';
import { inBun } from './run-in-bun.ts';

describe.skipIf(!haveRedis())("the application's select()", () => {
  const server = new RedisServer();
  beforeAll(() => server.start(false, ['--user', 'app', 'on', '>dummy', '~*', '&*', '+@all']));
  afterAll(() => server.stop());

  const selecting = PLAIN_CLIENTS.filter(({ title }) => !/connection string|pool/.test(title));
  it.each(selecting)('S2: does not move the locks of $title', ({ title, isInBun }) =>
    isInBun ? inBun('redis-select.ts', `${server.port}`) : staysInDatabase(title, server.port),
  );
});
