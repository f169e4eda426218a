import { plainPostgres } from '../adapters/plain-sql.ts';
import type { SqlHandle } from '../adapters/sql.ts';
import { FenceUsageError } from '../errors/fence-errors.ts';
import { sqlHandleFor } from './clients.ts';
import { hex } from './sql.ts';

/**
 * Any object with a `query` method that returns rows or `{ rows }`. The `text` may contain several statements, and has
 * no parameters.
 */
export interface PostgresClient {
  query(text: string): Promise<unknown>;
}

/** The handle for a client of a known library, or for an object that only has `query` or `connect`. */
export function postgresHandle(resource: string, client: unknown): SqlHandle {
  return sqlHandleFor('postgres', resource, client, plainPostgres);
}

/** An SQL expression for `text`. It means the same with all settings of the connection, and in all libraries. */
export function textValue(text: string): string {
  return `convert_from(decode('${hex(text)}', 'hex'), 'UTF8')`;
}

/** An SQL expression that makes the present transaction's commit wait for the disk, and for the synchronous standbys. */
export const DURABLY = `CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') THEN set_config('synchronous_commit', 'on', true) END`;

/** One statement that runs these statements of PL/pgSQL. They must have no characters that a library replaces. */
export function block(statements: string): string {
  return `DO 'BEGIN ${statements.replaceAll("'", "''")} END'`;
}

/** An SQL literal for `text`, for places where SQL allows no expression. */
export function literal(text: string): string {
  const quoted = text.replaceAll("'", "''");
  return quoted.includes('\\') ? ` E'${quoted.replaceAll('\\', '\\\\')}'` : `'${quoted}'`;
}

/**
 * Rejects names with NUL, which Postgres can't store, or with `\x1e`, which the fence uses to separate names.
 *
 * @throws FenceUsageError
 */
export function checkText(resource: string): void {
  if (!resource.includes('\0') && !resource.includes('\x1e')) return;
  throw new FenceUsageError(
    resource,
    `The name of the fenced resource ${JSON.stringify(resource)} has a character that the fence cannot store.`,
  );
}

/** @throws FenceUsageError unless `schema` is a name of at most 40 lower-case letters, digits and `_` */
export function checkSchema(schema: unknown): asserts schema is string {
  if (typeof schema === 'string' && /^[a-z_][a-z0-9_]{0,39}$/.test(schema)) return;
  throw new FenceUsageError(
    String(schema),
    `The schema of a fence must be a name of at most 40 lowercase letters, digits and underscores, but was "${schema}".`,
  );
}
