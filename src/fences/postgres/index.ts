export type {
  ConnectionOf,
  PostgresConnection,
  PostgresPool,
  PostgresPoolClient,
} from '../../adapters/pg.ts';
export type { PostgresClient } from '../../database/postgres.ts';
export type { Bearer } from '../bearer.ts';
export type { GuardMode, GuardReport, GuardState, UnfencedReason, UnfencedWrites } from '../guard.ts';
export { type ColumnFence, columnFence, type PostgresReader } from './column-fence.ts';
export { type PostgresFence, type PostgresFenceOptions, postgresFence } from './fence.ts';
export { installGuard, type PostgresGuardOptions, removeGuard } from './guard.ts';
export { guardReport } from './guard-report.ts';
