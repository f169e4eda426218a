import type { MongoHandle } from '../../adapters/mongodb.ts';
import { checkLayout } from '../../database/layout.ts';
import { READ_OPTIONS } from '../../database/mongodb.ts';
import type { ExistingRecords } from '../existing/records.ts';
import { BYTEWISE } from './commands.ts';
import { mongodbStoreOn } from './store.ts';

/** Finds the records of `once` in MongoDB, and creates nothing. @throws FenceVersionError */
export async function existingInMongodb(
  handle: Pick<MongoHandle, 'connect'>,
  collection: string,
): Promise<ExistingRecords | undefined> {
  const records = (await handle.connect())?.db?.collection(collection);
  const reading = { ...READ_OPTIONS, ...BYTEWISE, projection: { layout: 1 }, limit: 1 };
  const first = async (filter: object) => (await records?.find(filter, reading).toArray())?.[0];
  const marker = await first({ _id: 0 });
  if (marker !== undefined)
    checkLayout(collection, marker.layout, `The document 0 of the collection ${collection}`);
  else if ((await first({})) === undefined) return undefined;
  return { store: mongodbStoreOn(handle, undefined, collection) };
}
