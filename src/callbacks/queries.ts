import { isPlain } from '../objects/plain.ts';
import { tagOf } from '../objects/tag.ts';
import { isThenable } from '../objects/thenable.ts';

/*
 * Unlike a promise, a database library's query hasn't started when a callback returns it, and most of them run again each time
 * that they are awaited. So Pawl can neither keep their order nor tell whether they have run. They can only be recognized by their
 * shape, which `test/libraries/returned-queries.test.ts` checks for every supported library.
 */

/** One method each of the queries of postgres.js and Drizzle, Knex, Mongoose, Supabase, and Prisma 8. */
const LAZY_METHODS = ['execute', 'toSQL', 'exec', 'throwOnError', 'firstOrThrow'];
/** Next to `execute`, Kysely's builders have the first, and those of TypeORM and MikroORM the second. */
const BUILDER_METHODS = ['compile', 'getQuery'];
/** The marks of `knex.fn.now()` and of Kysely's `sql` tag. */
const FRAGMENT_MARKS = ['isRawInstance', 'isRawBuilder'];

/**
 * Whether the value only runs when it is awaited, or when its `execute` is called. Any other thenable, such as a process of execa,
 * is taken for a promise.
 */
export function isQuery(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  const has = (name: string) => name in value;
  // `in` comes first, because a proxy may answer every name with a function, or throw.
  return has('then')
    ? isThenable(value) && (LAZY_METHODS.some(has) || tagOf(value) === 'PrismaPromise')
    : has('execute') && BUILDER_METHODS.some(has) && !isPlain(value);
}

/** The queries of postgres.js and `Bun.SQL` are promises that start when they are first awaited, and never run twice. */
export function isPostgresJsQuery(value: unknown): boolean {
  return tagOf(value) === 'Promise' && 'execute' in (value as object);
}

/**
 * Whether the value is a plain object with a query in a field. Never throws, although a getter may, as in a replay of `once`.
 *
 * @param searchesLists whether to look at the items of a field's array too
 */
export function hasQueryInField(value: unknown, searchesLists: boolean): boolean {
  const isFound = (field: unknown) =>
    Array.isArray(field)
      ? searchesLists && field.some(isQuery)
      : // A row that was written with a fragment of SQL still has that in its field.
        isQuery(field) && !FRAGMENT_MARKS.some((mark) => mark in field);
  try {
    return (
      typeof value === 'object' && value !== null && isPlain(value) && Object.values(value).some(isFound)
    );
  } catch {
    return false;
  }
}
