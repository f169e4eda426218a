import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect, createPawl, type Lease } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { STORES } from '../cli/operated-stores.ts';

const bench = new Bench();
const FENCE = { schema: 'shop_fence', table: 'shop_fence', prefix: 'shop-fence', collection: 'shop_fence' };
const FIELDS = {
  SQLite: 'table',
  Postgres: 'schema',
  MySQL: 'table',
  MongoDB: 'collection',
  Redis: 'prefix',
};

describe.each(STORES.filter(({ kind }) => kind in FIELDS))("the client's option fence on $kind", (store) => {
  const server = store.server?.();
  beforeAll(() => server?.start(), 120_000);
  afterAll(() => server?.stop());

  it('S7: is where each call stores its token, unless it names another fence (docs/reference/transactions.md)', async () => {
    const place = await store.place(server, bench.folder);
    const db = place.db ?? new DatabaseSync(place.address);
    if (db instanceof DatabaseSync) onTestFinished(() => db.close());
    const field = FIELDS[store.kind];
    const write = (lease: Lease, options?: object) =>
      lease.transaction(db as never, () => [] as never, options as never);
    // A client of another store stands in for a stale holder, because its token is older and it still holds its lease.
    await using other = await connect(bench.path('other.db'));
    await using pawl = await connect(bench.db, { fence: FENCE });
    await bench.run('token-floor', '--at-least', String(BigInt(Date.now() + 3_600_000) * 1000n));
    const hasIdleLimit = ['Postgres', 'MySQL'].includes(store.kind);
    for (const [i, options] of [
      undefined,
      { [field]: undefined },
      hasIdleLimit ? { maxIdleMs: 9000 } : {},
    ].entries()) {
      await using stale = await other.acquire(`invoice:${i}`);
      await pawl.withLock(stale.name, (lease) => write(lease, options));
      await write(stale);
      await expect(write(stale, { [field]: FENCE[field] })).rejects.toMatchObject({
        code: 'PAWL_STALE_TOKEN',
      });
    }
    await using stale = await other.acquire('order');
    await pawl.withLock('order', (lease) => write(lease, { [field]: 'third_fence' }));
    await write(stale, { [field]: FENCE[field] });
  });
});

it.each([
  ['shop_fence', 'fence must be an object'],
  [{ scheme: 'shop_fence' }, 'scheme'],
  [{ maxIdleMs: 1000 }, 'maxIdleMs'],
  [{ schema: null }, 'schema must be a string'],
  [{ schema: 'Shop Fence' }, 'schema'],
  [{ table: '' }, 'table'],
  [{ collection: '' }, 'collection'],
])('rejects the option fence: %j when the client is created', (fence, text) => {
  expect(() => createPawl(bench.db, { fence } as never)).toThrow(text);
});
