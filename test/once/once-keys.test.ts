import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { missingPartOf } from '../../src/once/missing-parts.ts';

const UUID = '123e4567-e89b-12d3-a456-426614174000';
const ship = (key: string, options = {}) =>
  once(memoryOnceStore(), key, () => 'shipped', { onCrash: 'refuse', ...options });

it.each([
  'ship::',
  'ship:V1StGXR8:',
  'ship|',
  'ship-',
  'ship--',
  'send_invoice_',
  'Tenant7:shop-12-ship-',
  `user-${UUID}-order-`,
  'shop-12-ship-null-null',
  'shop-12-ship-NaN',
  'ship:2024::',
  'ship:{}',
  'export:7:{}',
  'ship:{}:v2',
  'ship-[]',
  'ship:[null,null]',
  'ship:{"customer":null,"order":null}',
])('C5: once rejects the key %s, which different operations would share', async (key) => {
  await expect(ship(key)).rejects.toThrow('different operations would share it');
  expect(await ship(key, { allowAnyKey: true })).toBe('shipped');
});

it.each([
  'ship::7',
  'welcome:anna_',
  'payout:anna.lee_',
  'publish:ten-ways-to-',
  'charge-kqzwmfa_',
  'ban:2001:db8:1:2::',
  'ban:fd00::',
  'order-12-',
  'Billing::Invoice:7',
  `ship-${UUID}`,
  'ship-V1StGXR8_Z5jdHi6B-my-',
  'ship-v1stgxr8_',
  'ship-Z5jdHi6B-null',
  'ship:aGk/',
  'fetch:https://example.com/',
  'ship:{"id":7,"options":{}}',
  'ship:{"id":7,"note":null}',
  'ship:[7,null]',
])('U1: once accepts the key %s', async (key) => {
  expect(await ship(key)).toBe('shipped');
});

it('U1: once accepts random IDs that end like an empty part', async () => {
  const letters = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_';
  const body = fc.noBias(fc.array(fc.constantFrom(...letters), { minLength: 20, maxLength: 20 }));
  const ids = (await fc.sample(body, 20_000)).map((each) => `${each.join('')}-`);
  expect(ids.filter((id) => missingPartOf(id) ?? missingPartOf(`order-${id}`))).toEqual([]);
});

it('U1: a lock may still have such a name', async () => {
  await using pawl = await connect(memoryEngine());
  expect(await pawl.withLock('ship-', () => 'locked')).toBe('locked');
});
