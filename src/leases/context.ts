import type { RunOutside } from '../adapters/sql.ts';
import type { LockService } from '../protocol/service.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Announcer } from './events.ts';
import type { Holds } from './hold.ts';
import type { ClientLog } from './log.ts';
import type { RefusedWrites } from './refused-writes.ts';

/** What all parts of one client share. */
export interface ClientContext {
  readonly service: LockService;
  readonly clock: Clock;
  readonly announcer: Announcer;
  readonly log: ClientLog;
  readonly holds: Holds;
  readonly refusedWrites: RefusedWrites;
  /** Runs a statement in the store, if that is a Postgres database. */
  readonly runInPostgres?: RunOutside | undefined;
  /** The same for MySQL. */
  readonly runInMysql?: RunOutside | undefined;
}
