export type { MysqlClient, MysqlPool, MysqlPoolConnection } from '../../adapters/mysql2.ts';
export type { Bearer } from '../bearer.ts';
export type { GuardMode, GuardReport, GuardState, UnfencedReason, UnfencedWrites } from '../guard.ts';
export { type ColumnFence, columnFence } from './column-fence.ts';
export { type MysqlFence, type MysqlFenceOptions, mysqlFence } from './fence.ts';
export { installGuard, type MysqlGuardOptions, removeGuard } from './guard.ts';
export { guardReport } from './guard-report.ts';
