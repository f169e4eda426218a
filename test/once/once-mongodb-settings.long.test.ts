import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mongodbOnceStore, once } from '../../src/once/index.ts';
import { Gateway } from '../engines/gateway.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';

const REFUSE = { onCrash: 'refuse' };
const hour = { runMs: 3_600_000, takeOver: false };

describe.skipIf(!haveMongodb())("once on MongoDB, whatever the application's settings", () => {
  const set = new MongodbReplicaSet();
  beforeAll(() => set.start(), 120_000);
  afterAll(() => set.stop());

  /** Calls each method of a store. @returns the commands that the server has got for its collection */
  async function commandsWith(settings: object, collection: string) {
    await using client = new MongoClient(set.address, { ...settings, monitorCommands: true });
    const commands = [];
    client.on('commandStarted', ({ commandName, command }) => {
      if (command[commandName] === collection) commands.push(command);
    });
    const store = mongodbOnceStore(client, { collection });
    await store.begin('k', 'one', hour);
    await store.giveUp('k', 'one');
    await store.unfinished();
    await store.forget('k', 'one');
    await store.finish('k', '1', undefined);
    await store.deleteExpired();
    await store.deleteOlderThan(0);
    return commands;
  }

  it('O1, O3: asks a majority to journal each write, so that an election loses none', async () => {
    const writes = (await commandsWith({ w: 1, journal: false }, 'hasty')).filter(({ find }) => !find);
    expect(writes).not.toEqual([]);
    for (const write of writes) expect(write).toHaveProperty('writeConcern', { w: 'majority', j: true });
  });

  it('O1, O3: allows no secondary to respond', async () => {
    const commands = await commandsWith({ readPreference: 'secondaryPreferred' }, 'stale');
    const modes = commands.map(({ $readPreference }) => $readPreference?.mode ?? 'primary');
    expect(new Set(modes)).toEqual(new Set(['primary']));
  });

  it('O12: checks the marker once for concurrent starts, and again for a later one', async () => {
    await using client = new MongoClient(set.address, { monitorCommands: true });
    const store = mongodbOnceStore(client, { collection: 'shared' });
    await store.begin('first', 'run', hour);
    let checks = 0;
    client.on('commandStarted', ({ commandName }) => (checks += Number(commandName === 'find')));
    await Promise.all(['a', 'b', 'c'].map((key) => store.begin(key, 'run', hour)));
    expect(checks).toBe(1);
    await store.begin('later', 'run', hour);
    expect(checks).toBe(2);
  });

  it("O11: doesn't wait for a check of the marker that hangs on a dead connection", async () => {
    const gateway = await new Gateway(set.members[0].port).start();
    onTestFinished(() => gateway.stop());
    const client = new MongoClient(`mongodb://127.0.0.1:${gateway.port}/test?directConnection=true`);
    onTestFinished(() => void client.close(true));
    const store = mongodbOnceStore(client, { collection: 'hanging' });
    await store.begin('first', 'run', hour);
    const dropped = Promise.withResolvers();
    gateway.dropsAt = (data) => data.includes('hanging') && !dropped.resolve();
    store.begin('hangs', 'run', hour).catch(() => {});
    await dropped.promise;
    gateway.dropsAt = () => false;
    await sleep(100);
    expect(await store.begin('next', 'run', hour)).toMatchObject({ state: 'begun' });
  });

  it("O1: doesn't send a statement for each of 500 runs after a renewal has timed out", async () => {
    await using client = new MongoClient(set.address, { monitorCommands: true });
    const store = mongodbOnceStore(client, { collection: 'many' });
    const runs = Array.from({ length: 500 }, (_, id) => ({ key: `export ${id}`, run: `run ${id}` }));
    await store.unfinished();
    const records = client.db().collection('many');
    await records.insertMany(runs.map(({ key, run }) => ({ _id: key, run, done: false, untilMs: 0 })));
    await using session = client.startSession();
    session.startTransaction();
    await records.updateOne(
      { _id: 'export 250' },
      { $set: { untilMs: Number.MAX_SAFE_INTEGER } },
      { session },
    );
    const filters = [];
    client.on('commandStarted', ({ command }) => command.update && filters.push(command.updates[0].q));
    const renewing = store.renew(runs, 600_000);
    await expect.poll(() => store.unfinished()).toEqual([{ key: 'export 250', run: 'run 250' }]);
    await session.abortTransaction();
    await renewing;
    expect(filters.length).toBeLessThan(50);
    // The server would plan each branch by itself.
    expect(filters[0]).not.toHaveProperty('$or');
  });

  it("O1: renews the other runs while a transaction has locked one run's record", async () => {
    await using client = new MongoClient(set.address);
    const store = mongodbOnceStore(client, { collection: 'locked' });
    const runs = ['a', 'locked', 'z'].map((key) => ({ key, run: key }));
    for (const { key, run } of runs) await store.begin(key, run, { ...hour, runMs: -1 });
    await using session = client.startSession();
    session.startTransaction();
    const records = client.db().collection('locked');
    await records.updateOne({ _id: 'locked' }, { $set: { isChecked: true } }, { session });
    const overdue = async () => (await store.unfinished()).map(({ key }) => key);
    const waiting = store.renew(runs, 60_000);
    await expect.poll(overdue, { timeout: 20_000 }).toEqual(['locked']);
    await session.abortTransaction();
    await waiting;
    expect(await overdue()).toEqual([]);
  });

  it('O1, O3: never uses the record of another key in a collection that ignores case', async () => {
    await using client = new MongoClient(set.address);
    await client.db().createCollection('caseless', { collation: { locale: 'en', strength: 1 } });
    const store = mongodbOnceStore(client, { collection: 'caseless' });
    await store.begin('k', 'one', hour);
    await store.giveUp('K', 'one');
    await store.forget('K', 'one');
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'running' });
    await store.finish('k', '1', undefined);
    // The collection's index has no room for both keys.
    await expect(once(store, 'K', () => 2, REFUSE)).rejects.toMatchObject({ cause: { code: 11000 } });
  });
});
