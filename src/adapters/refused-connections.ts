import { withoutQuery } from '../runtime/query-text.ts';
import type { ErrorFields } from './adapter.ts';

/*
 * Postgres says with a code that it is restarting or full, but that code doesn't always reach us:
 *
 * - Neon's proxy gives every failed login the code `XX000`, and so does Supavisor for many of them:
 *   https://github.com/neondatabase/neon/blob/00cf0203236bbb56e2f6604299366e436c7d7515/proxy/src/stream.rs
 * - Prisma 6's own engine has no error of its own for most of these codes, and passes on only the message:
 *   https://github.com/prisma/prisma-engines/blob/06fc58a368dc7be9fbbbe894adf8d445d208c284/quaint/src/connector/postgres/error.rs
 */

const INTERNAL_ERROR = 'XX000';

const MESSAGES = [
  // https://github.com/postgres/postgres/blob/9d9b9d46f3c509c722ebbf2a1e7dc6296a6c711d/src/backend/tcop/backend_startup.c
  /the database system is (starting up|shutting down|in recovery mode|not (yet )?accepting connections)/,
  /too many clients already/,
  // https://github.com/postgres/postgres/blob/001a573a2011d605f2a6e10aee9996de8581d099/src/backend/utils/init/postinit.c
  /remaining connection slots are reserved|too many connections for database/,
  // https://github.com/postgres/postgres/blob/3af35f8d40bede09c4fe976050ff402dc346dbf2/src/backend/utils/init/miscinit.c
  /too many connections for role/,
  // https://github.com/pgbouncer/pgbouncer/blob/9d03fe80cfcee57c2a6768e3f4045ae5053c4703/src/client.c
  /no more connections allowed/,
  // https://github.com/pgbouncer/pgbouncer/blob/d9bcb3e24baccddbc9c7029df9a6a84c92a02ec9/src/objects.c
  /server login has been failing/,
  // https://github.com/neondatabase/neon/blob/00cf0203236bbb56e2f6604299366e436c7d7515/proxy/src/compute/mod.rs
  /Couldn't connect to compute node|Failed to acquire permit to connect/,
  // https://github.com/supabase/supavisor/blob/3ac3ba706a8e6c8cb86a32d21e9651750fd1fada/lib/supavisor/errors/auth_query_error.ex
  /connection to database not available/,
];

/** Whether an error without a useful code says that Postgres, or a proxy in front of it, can't accept a connection right now. */
export function isRefusalWithoutCode({ code, message }: ErrorFields): boolean {
  if (code !== undefined && code !== INTERNAL_ERROR) return false;
  // Some libraries quote the query's values, and an application's result could contain any of these words.
  const reason = withoutQuery(String(message));
  return MESSAGES.some((pattern) => pattern.test(reason));
}
