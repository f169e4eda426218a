import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';

it('a token in the place of the resource is refused at run time', () => {
  const fence = sqliteFence(new DatabaseSync(':memory:'));
  const wrong = () => fence.raise(5n as never, 'x' as never);
  expect(wrong).toThrow(expect.objectContaining({ code: 'PAWL_FENCE_USAGE' }));
});
