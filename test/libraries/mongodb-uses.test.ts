import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient as OldestClient } from 'mongodb-oldest';
import { Mongoose } from 'mongoose';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { mongodbOnceStore, once } from '../../src/once/index.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';

describe.skipIf(!haveMongodb())('locks and once through Mongoose and the oldest driver', () => {
  const set = new MongodbReplicaSet();
  const mongoose = new Mongoose();
  beforeAll(async () => {
    await set.start();
    await mongoose.connect(set.address, { dbName: 'shop' });
  });
  afterAll(() => mongoose.disconnect().finally(() => set.stop()));

  it('accepts the database "test" if dbName names it, and rejects it as the default', async () => {
    const open = async (options: object) => {
      const connection = mongoose.createConnection(set.address.replace('/test', '/'), options);
      onTestFinished(() => connection.close());
      await using pawl = await connect(connection);
      return await pawl.withLock('x', () => 'locked');
    };
    expect(await open({ dbName: 'test' })).toBe('locked');
    await expect(open({})).rejects.toThrow('default database "test"');
  });

  it('S2, L3: the oldest driver shares locks with the newest, and serves the fence and once', async () => {
    const client = new OldestClient(set.address);
    onTestFinished(() => client.close());
    await using pawl = await connect(client);
    await using other = await connect(set.address);
    const first = await other.acquire('x');
    const waiting = pawl.acquire('x');
    await expect.poll(async () => (await other.inspect('x')).waiting).toBe(1);
    await first.release();
    await using lease = await waiting;
    expect(lease.token).toBeGreaterThan(first.token);
    expect(await lease.transaction(client, () => 'written')).toBe('written');
    const run = (value) => once(mongodbOnceStore(client), 'key', () => value, { onCrash: 'refuse' });
    expect([await run(1), await run(2)]).toEqual([1, 1]);
  });

  it('S2: the locks are in the database of dbName, and the connection stays open', async () => {
    await using other = await connect(set.address.replace('/test', '/shop'));
    for (const client of [mongoose, mongoose.connection]) {
      await using pawl = await connect(client);
      await using lease = await pawl.acquire('x');
      expect(await other.tryAcquire('x')).toBeNull();
      expect(await lease.transaction(client, () => 'written')).toBe('written');
    }
    expect(await mongoose.connection.db.command({ ping: 1 })).toMatchObject({ ok: 1 });
    await expect(connect(new Mongoose())).rejects.toMatchObject({ code: 'PAWL_INVALID_ARGUMENT' });
  });

  it('once lists unfinished runs, deletes expired results, and treats strings that start with $ literally', async () => {
    const store = mongodbOnceStore(mongoose);
    await store.begin('$crashed', '$run', { runMs: 1, takeOver: false });
    await store.begin('running', 'run', { runMs: 3_600_000, takeOver: false });
    await once(store, 'short', () => 1, { onCrash: 'refuse', keepMs: 1 });
    expect(await store.finish('$kept', '"$run"', undefined)).toBe('"$run"');
    await sleep(5);
    expect(await store.unfinished()).toEqual([{ key: '$crashed', run: '$run' }]);
    await store.deleteExpired();
    const records = mongoose.connection.db.collection('pawl_once');
    expect(await records.distinct('_id')).toEqual([0, '$crashed', '$kept', 'running']);
    await records.updateOne({ _id: 0 }, { $set: { layout: '2.0' } });
    await expect(mongodbOnceStore(mongoose).unfinished()).rejects.toMatchObject({
      code: 'PAWL_FENCE_VERSION',
    });
  });

  it('O2: once finds its records in dbName through the connection, but not through getClient() (docs/databases/mongodb.md)', async () => {
    const connection = await mongoose.createConnection(set.address, { dbName: 'billing' }).asPromise();
    const pay = (result, ...where) =>
      once(mongodbOnceStore(...where), 'order', () => result, { onCrash: 'refuse' });
    await pay('first', connection.getClient(), { database: 'billing' });
    expect(await pay('again', connection)).toBe('first');
    expect(await pay('again', connection.getClient())).toBe('again');
  });
});
