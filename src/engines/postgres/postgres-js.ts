import { dirname } from 'node:path';
import type { Client } from 'pg';
import { InvalidArgumentError } from '../../errors.ts';
import { notInstalled } from '../driver.ts';
import { ANSWER_LIMIT_MS, messageOf } from '../failures.ts';
import type { PostgresPool } from './connection.ts';

/**
 * A client of the package `postgres` (postgres.js). The interface lists only what Pawl uses, so users do not need that package's
 * types.
 */
export interface PostgresJsClient {
  /** The options of the client, including the defaults that postgres.js adds. */
  readonly options: {
    readonly host: readonly string[];
    readonly port: readonly number[];
    /** The path of a Unix socket. */
    readonly path?: unknown;
    readonly database?: unknown;
    readonly user?: unknown;
    readonly pass?: unknown;
    readonly ssl?: unknown;
  };
  unsafe(query: string): unknown;
}

/**
 * Creates a pool of the package `pg` for the database of a postgres.js client. The Postgres engine can only use `pg`. So the
 * program needs both packages.
 *
 * @throws StoreUnusableError if `pg` is not installed; InvalidArgumentError if the client has several hosts
 */
export async function poolFor({ options }: PostgresJsClient): Promise<PostgresPool> {
  const { host, port, path, database, user, pass: password, ssl } = options;
  if (host.length > 1) throw new InvalidArgumentError('where', 'a client with one host', host);
  const { Client, Pool } = (await import('pg').catch(notInstalled('pg'))).default;
  const settings = {
    host: typeof path === 'string' ? dirname(path) : host[0],
    port: port[0],
    database,
    user,
    password,
    ssl: sslFor(ssl),
    connectionTimeoutMillis: ANSWER_LIMIT_MS,
  };
  // With these two, postgres.js uses TLS only if the server supports it.
  const isOptional = ssl === 'prefer' || ssl === 'allow';
  if (isOptional && (await refusesTls(new Client(settings as object)))) settings.ssl = false;
  return new Pool(settings as object);
}

/**
 * Converts the option `ssl` of postgres.js to the option `ssl` of `pg`. With `require`, `prefer` and `allow`, postgres.js does not
 * check the server's certificate.
 */
function sslFor(ssl: unknown): unknown {
  if (ssl === 'require' || ssl === 'prefer' || ssl === 'allow') return { rejectUnauthorized: false };
  if (ssl === 'disable') return false;
  return typeof ssl === 'object' && ssl !== null ? ssl : Boolean(ssl);
}

/**
 * Opens a connection with TLS to see whether the server supports it. A query could not tell: behind a pooler, Postgres only knows
 * whether the pooler uses TLS. Ignores other errors, because the engine gets them too.
 */
async function refusesTls(client: Client): Promise<boolean> {
  client.on('error', () => {});
  try {
    await client.connect();
    return false;
  } catch (error) {
    return messageOf(error).includes('does not support SSL');
  } finally {
    await client.end();
  }
}
