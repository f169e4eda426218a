import { expect, it } from 'vitest';
import { documentFence } from '../../../src/fences/mongodb/index.ts';

const fields = { total: 150 };

it.each([
  ['a promise', Promise.resolve({ $set: fields })],
  ['a promise in $inc', { $inc: Promise.resolve(fields) }],
  ['a Map in $set', { $set: new Map(Object.entries(fields)) }],
])('documentFence rejects %s as an update before it uses the collection', async (_, update) => {
  const fence = documentFence({ findOne: expect.unreachable, updateOne: expect.unreachable });
  await expect(fence.update('order:1', { token: 7n }, 1, update)).rejects.toThrow('an object of operators');
});
