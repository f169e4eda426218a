import { BSON, MongoClient } from 'mongodb';
import { type Edit, LIVE_TTL_MS } from './dump.ts';

export async function dump(address: string) {
  await using client = new MongoClient(address, { promoteValues: false });
  const collections = [];
  for (const each of await client.db().collections()) {
    const documents = BSON.EJSON.stringify(await each.find().toArray(), { relaxed: false });
    collections.push({ name: each.collectionName, indexes: await each.indexes(), documents });
  }
  return collections;
}

export async function restore(address: string, collections, edit: Edit): Promise<void> {
  await using client = new MongoClient(address);
  for (const { name, indexes, documents } of collections) {
    await client.db().command({ createIndexes: edit(name), indexes });
    const collection = client.db().collection(edit(name));
    await collection.insertMany(BSON.EJSON.parse(documents, { relaxed: false }));
    const renewal = { renewedMs: Date.now(), dueMs: { $add: [Date.now(), '$ttlMs'] } };
    await collection.updateMany({ ended: false, ttlMs: { $gte: LIVE_TTL_MS } }, [{ $set: renewal }]);
  }
}
