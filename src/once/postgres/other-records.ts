import { databaseError } from '../../adapters/errors.ts';
import { ON_PRIMARY } from '../../adapters/pgpool.ts';
import { hex } from '../../database/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { systemClock } from '../../runtime/clock.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';
import type { DatabaseOnceStore } from '../store.ts';
import { isLocked, type PostgresSender } from './sender.ts';
import { IS_BACKING_TABLE, NOW } from './table.ts';

/*
 * An application whose client has `search_path = shop` can move to `onceStore(url)` and forget the `table` option. If another service
 * uses `public.pawl_once`, the two then open exactly the same store, and only a key shows the mistake: it is new here, but has a
 * record in the application's old table. So only the call with such a key fails, and the owner of `public` keeps paying.
 */

/** How many tables one statement reads. It locks them all, and a database can have a schema for each of thousands of tenants. */
const MAX_TABLES = 100;
/** The SQLSTATEs with which a statement fails after one of its tables has been dropped, changed or closed to this user. */
const TABLE_CHANGED = ['42P01', '3F000', '42703', '42501'];
/** The class of SQLSTATEs for a key that the database can't store. */
const BAD_KEY = /^22/;
/** How long calls go without the check after it has met a locked table, in ms. Another service's migration must not stop our payments. */
const LOCKED_PAUSE_MS = 5000;

/**
 * The tables in which this user could have had its records before. A store outside `public` has none, because somebody has chosen its
 * schema, and tenants use the same keys on purpose.
 */
const FORMER_TABLES = `SELECT concat(relnamespace::regnamespace, '.', relname) AS name FROM pg_class
  WHERE relname = '${DEFAULT_TABLE}' AND relkind IN ('r', 'p', 'v') AND relnamespace <> to_regnamespace('public') AND (${IS_BACKING_TABLE}) IS NOT TRUE
    AND relpersistence <> 't' AND to_regclass('${DEFAULT_TABLE}') = to_regclass('public.${DEFAULT_TABLE}')
    AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(oid, 'SELECT') AND has_table_privilege(oid, 'INSERT')
    AND (SELECT count(*) FROM pg_attribute WHERE attrelid = pg_class.oid AND attname IN ('key', 'runs', 'done', 'until')) = 4
    AND ${ON_PRIMARY} ORDER BY 1`;

/** Makes a store without a `table` option refuse a new key that has a record in another schema's table of the default name. */
export function refusingMovedKeys(store: DatabaseOnceStore, { send }: PostgresSender): DatabaseOnceStore {
  const findTables = async () => (await send('starts', FORMER_TABLES)).map(({ name }) => String(name));
  let tables: string[] | undefined;
  const findRecord = async (key: string): Promise<string | undefined> => {
    tables ??= await findTables();
    const isKey = `key = convert_from(decode('${hex(key)}', 'hex'), 'UTF8')`;
    const known = tables;
    for (let start = 0; start < known.length; start += MAX_TABLES) {
      const reads = known
        .slice(start, start + MAX_TABLES)
        .map(
          (table, at) =>
            `SELECT ${start + at} AS at FROM ${table} WHERE ${isKey} AND (done = 1 AND until <= ${NOW}) IS NOT TRUE`,
        );
      const [found] = await send(
        'starts',
        `SELECT set_config('lock_timeout', '200ms', true); SELECT at FROM (${reads.join(' UNION ALL ')}) AS found
          WHERE NOT EXISTS (SELECT FROM ${DEFAULT_TABLE} WHERE ${isKey}) AND ${ON_PRIMARY} LIMIT 1`,
      );
      if (found !== undefined) return known[Number(found.at)];
    }
    return undefined;
  };
  let pausedUntilMs = 0;
  const findUnlessLocked = async (key: string, mayRetry = true): Promise<string | undefined> => {
    try {
      return systemClock.monotonicMs() < pausedUntilMs ? undefined : await findRecord(key);
    } catch (error) {
      const { code } = databaseError(error);
      if (isLocked(error)) pausedUntilMs = systemClock.monotonicMs() + LOCKED_PAUSE_MS;
      // The store has a better error for a bad key.
      if (isLocked(error) || BAD_KEY.test(code)) return undefined;
      if (!mayRetry || !TABLE_CHANGED.includes(code)) throw error;
      tables = undefined;
      return findUnlessLocked(key, false);
    }
  };
  return {
    ...store,
    async begin(key, run, options) {
      const other = await findUnlessLocked(key);
      if (other === undefined) return store.begin(key, run, options);
      throw new FenceUsageError(
        key,
        `This call has not run "${key}", because that key is new in public.${DEFAULT_TABLE}, but has a record in ${other}. onceStore can't tell which of those tables is yours, and with the wrong one, old operations would run again. ` +
          `Name yours with its schema, in the table option. To find it, see docs/reference/once.md#move-once-to-a-separate-pool.`,
      );
    },
  };
}
