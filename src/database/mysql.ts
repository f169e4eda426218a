import { databaseError } from '../adapters/errors.ts';
import { plainMysql } from '../adapters/plain-sql.ts';
import type { SqlHandle } from '../adapters/sql.ts';
import { sqlHandleFor } from './clients.ts';

/** Error number: InnoDB has rolled back the transaction because of a deadlock. */
export const DEADLOCK = 1213;
/** Error number: the statement waited too long for a row that another transaction has locked. */
export const LOCKED = 1205;
export const NO_SUCH_SAVEPOINT = 1305;
const DEADLOCK_RETRIES = 10;

/** The handle for a client of a known library, or for an object that only has `getConnection` or `query`. */
export function mysqlHandle(resource: string, client: unknown): SqlHandle {
  return sqlHandleFor('mysql', resource, client, plainMysql);
}

/**
 * Retries after a deadlock. Concurrent inserts of a key that was just deleted can deadlock, and in MySQL 8.0, so can
 * concurrent `CREATE TABLE IF NOT EXISTS` statements.
 *
 * @param wasOwn whether the attempt that has just failed ran in a transaction of its own, as `CREATE TABLE` always does
 */
export async function retryOnDeadlock<T>(run: () => Promise<T>, wasOwn = () => true): Promise<T> {
  for (let left = DEADLOCK_RETRIES; ; left -= 1) {
    try {
      return await run();
    } catch (error) {
      if (left === 0 || !isDeadlock(error) || !wasOwn()) throw error;
    }
  }
}

export function isDeadlock(error: unknown): boolean {
  return databaseError(error).errno === DEADLOCK;
}

export function identifier(name: string): string {
  return `\`${name.replaceAll('`', '``')}\``;
}
