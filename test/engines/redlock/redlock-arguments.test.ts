import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { redlock } from '../../../src/engines/redlock/index.ts';
import { freePort } from '../../support/servers/server-tools.ts';

const client = new Redis(await freePort(), '127.0.0.1', { lazyConnect: true });

it.each([
  ['a client without an array', client, 'clients must be an array of ioredis or node-redis clients'],
  ['an empty array', [], 'clients is empty'],
  [
    'a missing client',
    [client, undefined],
    'clients[1] must be an ioredis or node-redis client, but was undefined',
  ],
  ['a promise of a client', [Promise.resolve(client)], /clients\[0\] must be .* but was a promise/i],
  ['the same client twice', [client, client], 'clients[1] is the same client as clients[0]'],
])('C5: Redlock says what is wrong with %s', (_, clients, message) => {
  expect(() => redlock({ clients })).toThrow(message);
});
