import { warnOnce } from '../runtime/warnings.ts';
import { INSTALL_GUARD, UNWATCHED } from './sql.ts';

/** postgres.js publishes each statement that has settled on this diagnostics channel, but only since version 4. */
const SETTLED = 'tracing:postgres:query:asyncStart';

/** The dialects whose version of postgres.js we have seen. */
const checkedDialects = new WeakSet<object>();

/**
 * Warns about postgres.js 3 after the connection's next statement. `kysely-postgres-js` keeps its client private, so we recognize
 * version 4 by its report of that statement, which costs no round trip.
 *
 * Relies on this test in `kysely-assumptions.test.ts`:
 * - "postgres.js 4 publishes a statement before its caller gets the result"
 */
export function warnUnlessVersion4(
  connection: { executeQuery(query: { readonly sql?: unknown }, ...rest: unknown[]): Promise<unknown> },
  dialect: object,
): void {
  if (checkedDialects.has(dialect)) return;
  const { subscribe, unsubscribe } = process.getBuiltinModule('node:diagnostics_channel');
  const execute = connection.executeQuery.bind(connection);
  connection.executeQuery = async (query, ...rest) => {
    if (checkedDialects.has(dialect)) return execute(query, ...rest);
    let isPublished = false;
    const listener = (context: unknown) => {
      isPublished ||= Object(context).query === query.sql;
    };
    subscribe(SETTLED, listener);
    const result = await execute(query, ...rest).finally(() => unsubscribe(SETTLED, listener));
    checkedDialects.add(dialect);
    if (!isPublished)
      warnOnce(
        UNWATCHED,
        'If Kysely runs on version 3 of postgres.js, a statement after a broken connection can run outside the fenced transaction. ' +
          `Use postgres.js 4 or pg. ${INSTALL_GUARD}`,
      );
    return result;
  };
}
