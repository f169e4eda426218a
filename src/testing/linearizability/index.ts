export {
  type Contradiction,
  checkLinearizable,
  HistoryUndecidedError,
  type LinearizabilityOptions,
} from './check-linearizable.ts';
export type {
  AcquireOperation,
  EndOperation,
  FencedOperation,
  LockOperation,
  Operation,
  OperationTimes,
  ReleaseOperation,
} from './operations.ts';
