import { expect, it } from 'vitest';
import { measureRows, rowsOfPage } from './comparison/compare.ts';
import { haveRedis } from './engines/redis-server.ts';

it.skipIf(!haveRedis())('S7: the table of docs/comparison.md is what the programs do', async () => {
  expect(rowsOfPage()).toEqual(await measureRows());
});
