/** Locks and the fence on a MongoDB replica set of one member. All writes have the write concern "majority", so they are flushed. */
import { type ClientSession, MongoClient } from 'mongodb';
import { haveMongodb, MongodbReplicaSet } from '../../test/support/servers/mongodb-server.ts';
import { urlFor } from '../distance.ts';
import { compareHandOvers, compareLocks, type Lock, measureMemory, pawlLocks, TTL_MS } from '../locks.ts';
import { perRelease } from '../packages.ts';
import { resources, started, suite } from '../resources.ts';
import { compareTasks } from '../turns.ts';

await suite(haveMongodb(), async () => {
  const address = await urlFor((await started(new MongodbReplicaSet())).address);
  await measureMemory('MongoDB', address);
  const client = resources.adopt(new MongoClient(address, { w: 'majority' }), (opened) => opened.close());
  const [records, invoices] = ['records', 'invoices'].map((name) => client.db().collection(name));

  // The usual lock without a library: an upsert that fails while the document has not expired.
  const findOneAndUpdate: Lock = () => async (_id, callback) => {
    const until = new Date(Date.now() + TTL_MS);
    await records.findOneAndUpdate(
      { _id, until: { $lte: new Date() } },
      { $set: { until } },
      { upsert: true },
    );
    await callback();
    await records.deleteOne({ _id, until });
  };
  const insertAndDelete: Lock = () => async (_id, callback) => {
    await records.insertOne({ _id });
    await callback();
    await records.deleteOne({ _id });
  };
  const pawl = await pawlLocks(() => address);
  await compareLocks('MongoDB', { ...pawl, findOneAndUpdate, 'insert and delete, flushed': insertAndDelete });
  await compareHandOvers('MongoDB', pawl);

  await invoices.insertOne({ _id: 1, total: 0 });
  const update = (session: ClientSession) =>
    invoices.updateOne({ _id: 1 }, { $inc: { total: 1 } }, { session });
  const writes = {
    ...(await perRelease(async (release) => {
      const fence = (await release.load('pawl/fences/mongodb')).mongodbFence();
      return (id: number) => fence.transaction(client, `invoice:${id}`, BigInt(id), update);
    })),
    'plain transaction': () => client.withSession((session) => session.withTransaction(update)),
  };
  await compareTasks('MongoDB: a fenced write with a new token', writes, [1]);
});
