import { MongoClient } from 'mongodb';
import { describe, expect, it } from 'vitest';
import { mongodbEngine } from '../../src/engines/mongodb/index.ts';
import { documentFence } from '../../src/fences/mongodb/index.ts';
import { connect } from '../../src/index.ts';
import { mongodbOnceStore, once } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { haveMongodb, MongodbReplicaSet, MongodbServer } from '../support/servers/mongodb-server.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { AHEAD, closing, newShop, STALE, started, succeeds } from './database-setup.ts';

const bench = new Bench();
const TODAY = '2026-03-02';
const runsJob = async (pawl, job = 'report') => (await pawl.oncePer(job, new Date(TODAY), () => {})).ran;

describe.skipIf(!haveMongodb())('MongoDB', () => {
  it('J1, O2: an application that leaves the test database repeats no job or payment (CHANGELOG.md)', async () => {
    const { address } = await started(new MongodbReplicaSet());
    const [from, to] = ['/', '/shop'].map((path) => address.replace('/test', path));
    const [unnamed, named] = [from, to].map((url) => closing(new MongoClient(url)));
    let charges = 0;
    const pay = (store) => once(store, 'order', () => ++charges, { onCrash: 'refuse' });
    const before = await connect(await mongodbEngine({ client: unnamed, database: 'test' }));
    await runsJob(before);
    await pay(mongodbOnceStore(unnamed));
    await before.close();

    await succeeds(bench, 'move', '--from', from, '--to', to);
    expect(await runsJob(closing(await connect(named)))).toBe(false);
    expect(await pay(mongodbOnceStore(named, { database: 'test' }))).toBe(1);
    expect(await pay(mongodbOnceStore(named))).toBe(2);
  });

  it("O2: keeps records that weren't in test, if it names the database that has them (CHANGELOG.md)", async () => {
    const client = closing(new MongoClient((await started(new MongodbServer())).address));
    const pay = (database, result) =>
      once(mongodbOnceStore(client, { database }), 'order', () => result, { onCrash: 'refuse' });
    await pay('billing', 'first');
    const found = [];
    for (const { name } of (await client.db().admin().listDatabases()).databases)
      if (await client.db(name).collection('pawl_once').findOne()) found.push(name);
    expect([await pay(found[0], 'again'), await pay('test', 'again')]).toEqual(['first', 'again']);
  });

  it("S1: --at-least accepts a document's token without its leading zeros (docs/operations.md)", async () => {
    const client = closing(new MongoClient((await started(new MongodbServer())).address));
    const orders = client.db().collection('orders');
    const fence = documentFence(orders);
    await fence.raise('order', BigInt(AHEAD), 1);
    await using pawl = await connect(bench.db);
    const write = () =>
      pawl.withLock('order', (lease) => fence.update('order', lease, 1, { $inc: { n: 1 } }));
    await expect(write()).rejects.toMatchObject(STALE);
    await succeeds(
      bench,
      'token-floor',
      '--at-least',
      (await orders.findOne()).pawl_token.replace(/^0+/, ''),
    );
    await write();
  });
});

describe.skipIf(!havePostgres())('with a fence in Postgres', () => {
  it('S1, J1: a move into a custom schema keeps tokens, ticks and guards (docs/operations.md, docs/reference/postgres.md)', async () => {
    const { url, pool, total } = await newShop();
    const write = (pawl) =>
      pawl.transaction('invoice', pool, (tx) => tx.query('UPDATE invoice SET total = total + 1'));
    const install = ['fence', 'install', '--db', url, '--table', 'invoice', '--enforce'];
    await succeeds(bench, ...install);
    await succeeds(bench, 'token-floor', '--db', url, '--at-least', AHEAD);
    const before = await connect(url);
    await Promise.all([write(before), runsJob(before)]);
    await before.close();

    const store = ['--db', url, '--schema', 'shop_locks'];
    await succeeds(bench, 'token-floor', ...store, '--from', url);
    await succeeds(bench, 'skip-job', 'report', ...store, '--create', '--through', `${TODAY}T00:00Z`);
    await using after = await connect(url, { schema: 'shop_locks' });
    expect(await runsJob(after)).toBe(false);
    await write(after);

    await using moved = await connect(url, { schema: 'shop_locks', fence: { schema: 'shop_fence' } });
    await expect(write(moved)).rejects.toThrow('fence');
    await succeeds(bench, ...install, '--fence', 'shop_fence');
    await write(moved);
    expect(await total()).toBe(103);
  });

  it("S7: cleaning up after one store doesn't affect another that has its own fence (examples/several-stores.md)", async () => {
    const { url, pool } = await newShop();
    await succeeds(bench, 'token-floor', '--at-least', AHEAD);
    await using cleaned = await connect(bench.db);
    await using other = await connect(url);
    await cleaned.transaction('a', pool, () => {});
    await succeeds(bench, 'fence', 'clean', '--db', url, '--locks', bench.db);
    await using separate = await connect(url, { fence: { schema: 'fence_1' } });
    await separate.transaction('b', pool, () => {});
    await expect(other.transaction('b', pool, () => {})).rejects.toMatchObject(STALE);
  });
});

it('S1, J1: any of three stores can take over the locks of two (examples/several-stores.md)', async () => {
  const stores = [0, 1, 2].map((i) => bench.path(`${i}.db`));
  const old = stores.slice(0, 2);
  await succeeds(bench, 'token-floor', '--db', old[1], '--at-least', AHEAD);
  for (const [i, store] of old.entries()) {
    await using pawl = await connect(store);
    await runsJob(pawl, `job:${i}`);
  }
  for (const from of old)
    for (const to of stores) if (to !== from) await succeeds(bench, 'move', '--from', from, '--to', to);
  for (const store of stores) {
    await using pawl = await connect(store);
    expect([await runsJob(pawl, 'job:0'), await runsJob(pawl, 'job:1')]).toEqual([false, false]);
    expect((await pawl.acquire('invoice')).token).toBeGreaterThan(BigInt(AHEAD));
  }
});
