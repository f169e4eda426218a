export type { MongodbClient, MongodbSession, SessionOf } from '../../database/mongodb.ts';
export {
  type DocumentFence,
  type DocumentFenceOptions,
  documentFence,
  type MongodbCollection,
} from './document-fence.ts';
export { type MongodbFence, type MongodbFenceOptions, mongodbFence } from './fence.ts';
