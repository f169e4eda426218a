import { isError } from './builtins.ts';

/*
 * Some libraries put the failed query and its parameters into their error's message. Parameters are often personal data, and
 * Pawl's messages end up in logs and HTTP responses, so they only quote the reason. The error's `cause` still has everything.
 */

/** Drizzle 0.45 has only the query and its parameters in the message, and the reason in `cause`. */
const DRIZZLE_QUERY = /Failed query: .*/s;
/** The `mariadb` driver appends the query to the reason. */
const MARIADB_QUERY = /\nsql: .*/s;
/** MikroORM appends Postgres's detail, which lists the values of the rejected row. */
const MIKRO_ORM_DETAIL = /\n - detail: .*/s;
/** Its hint has no values, but begins like the separator of Knex, and would be taken for the reason. */
const MIKRO_ORM_HINT = /\n - hint: .*/s;
/** Prisma 7 prints the arguments of an invalid call between these words and the reason. */
const PRISMA_CALL = /Invalid `[^`\n]+` invocation[^\n]*/;
const PRISMA_ARGUMENTS_END = '\n}\n\n';
/**
 * Knex 3, and MikroORM 6 through it, puts the query with its values and " - " in front of the driver's message. It doesn't mark
 * the error, so we can only tell by how SQL begins.
 */
const SQL_START =
  /^[\s(]*(?:\/\*|--\s|select\s|(?:insert|replace|merge)\s+(?:into|ignore|or)\s|delete\s+(?:from\s|[`"])|update\s.{1,200}\sset\s[^=]{1,200}=|with\s.{1,200}\sas\s[\w\s]{0,20}\(|call\s+\S+\(.*\);?\s*-\s|set\s+(?:\w+\s+)?\S+\s*=|do\s+['$])/is;
/** An application's own message can begin with the same words, as in "Select a plan - none is chosen". */
const SENTENCE_START = /^[A-Z][a-z]+ [a-z]/;
const KNEX_SEPARATOR = ' - ';
/** Ends the search for a reason if errors are each other's cause. */
const MAX_CAUSES = 5;

/**
 * Removes the query that a database library has added to an error's message.
 *
 * @param cause the error's cause, which may have the reason that the message lacks
 */
export function withoutQuery(message: string, cause?: unknown, depth = 0): string {
  if (DRIZZLE_QUERY.test(message) && message.includes('\nparams: ')) {
    const reason =
      isError(cause) && depth < MAX_CAUSES
        ? withoutQuery(messageOrCode(cause), cause.cause, depth + 1)
        : 'a query failed';
    return message.replace(DRIZZLE_QUERY, () => reason);
  }
  const rest = message.replace(message.includes('SQLState: ') ? MARIADB_QUERY : MIKRO_ORM_DETAIL, '');
  // The query and its values can contain the separator too, so only the last one is safe.
  if (SQL_START.test(rest) && !SENTENCE_START.test(rest))
    return rest.replace(MIKRO_ORM_HINT, '').split(KNEX_SEPARATOR).at(-1) ?? '';
  return withoutPrismaArguments(rest);
}

/**
 * Converts an error to a string, and keeps all of the application's own text. If it is an error from Drizzle, or quotes one of its
 * causes that is, the reason replaces exactly that error's message.
 */
export function withoutDrizzleQuery(error: unknown): string {
  for (let each = error, depth = 0; isError(each) && depth <= MAX_CAUSES; each = each.cause, depth += 1) {
    const { message, cause } = each;
    if ('query' in each && 'params' in each && DRIZZLE_QUERY.test(message))
      return String(error).replaceAll(message, () => withoutQuery(message, cause));
  }
  return String(error);
}

function withoutPrismaArguments(message: string): string {
  const call = PRISMA_CALL.exec(message);
  const [start, end] = [call && call.index + call[0].length, message.lastIndexOf(PRISMA_ARGUMENTS_END)];
  if (start === null || end < start) return message;
  return `${message.slice(0, start)} ${message.slice(end + PRISMA_ARGUMENTS_END.length)}`;
}

/** An error's message. If a host has several addresses and none of them responds, Node's error has only a code. */
export function messageOrCode(error: Error): string {
  return String(error.message || ('code' in error ? error.code : error.name));
}
