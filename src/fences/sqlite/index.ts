export type { SqliteDatabase } from '../../database/sqlite.ts';
export type { GuardMode, GuardReport, GuardState, UnfencedReason, UnfencedWrites } from '../guard.ts';
export { type SqliteFence, type SqliteFenceOptions, sqliteFence } from './fence.ts';
export { installGuard, removeGuard, type SqliteGuardOptions } from './guard.ts';
export { guardReport } from './guard-report.ts';
