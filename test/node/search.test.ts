import { expect, it } from 'vitest';
import { searchIn } from '../../src/node/search.ts';

it('finds an owner by the labels that the dashboard shows, and not by those that it hides', () => {
  const owner = {
    host: 'web-1',
    pid: '7',
    tenant: 'acme',
    'pawl.schedule': 'cron',
    traceparent: '00-4bf9-01',
  };
  const searches = ['acme', 'web-1 · pid 7', 'web-1:7 tenant=acme', 'cron', '4bf9', 'web-1:7 tenant=bulk'];
  expect(searches.filter((search) => searchIn(search)([], [owner]))).toEqual(searches.slice(0, 3));
});
