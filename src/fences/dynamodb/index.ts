export type {
  DynamodbDocumentLike,
  DynamodbLike,
  DynamodbPut,
  DynamodbUpdate,
  DynamodbWritten,
} from '../../adapters/dynamodb.ts';
/** @deprecated Import it from `pawl/fences`. */
export { WriteUnknownError } from '../errors.ts';
export { type DynamodbFence, type DynamodbFenceOptions, dynamodbFence } from './fence.ts';
