/** @deprecated Import it from `pawl/fences`. */
export { WriteUnknownError } from '../errors.ts';
export type {
  DynamodbDocumentLike,
  DynamodbLike,
  DynamodbPut,
  DynamodbUpdate,
  DynamodbWritten,
} from './client.ts';
export { type DynamodbFence, type DynamodbFenceOptions, dynamodbFence } from './fence.ts';
