import { dirname } from 'node:path';
import { type Adapter, has, type Unsupported, unsupported } from './adapter.ts';
import {
  type ConnectionSource,
  numbered,
  type Row,
  type SqlHandle,
  type SqlStatements,
  type StatementGuard,
} from './sql.ts';

/** A client of `postgres` (postgres.js). */
export interface PostgresJs {
  begin(...args: never[]): Promise<unknown>;
  unsafe(text: string): PromiseLike<unknown>;
}

export type PostgresJsTransaction<D extends PostgresJs> = D['begin'] extends {
  (work: (sql: infer S) => unknown): unknown;
  (...args: never[]): unknown;
}
  ? S
  : never;

interface Sql {
  readonly options?: Options;
  begin<T>(mode: string, body: (tx: Sql) => Promise<T>): Promise<T>;
  unsafe(text: string, values?: unknown[]): PromiseLike<Row[] & { count: number | null }>;
}

/** The options of a client, with the defaults that postgres.js adds. */
interface Options {
  readonly host: readonly string[];
  readonly port: readonly number[];
  /** The path of a Unix socket. */
  readonly path?: unknown;
  readonly socket?: unknown;
  readonly database?: unknown;
  readonly user?: unknown;
  readonly pass?: unknown;
  readonly ssl?: unknown;
  readonly connection?: { readonly role?: unknown; readonly options?: unknown };
}

export const postgresJs: Adapter<SqlHandle> = {
  name: 'postgres (postgres.js)',
  ended: /\bCONNECT(ION)?_(CLOSED|ENDED|DESTROYED|TIMEOUT)\b/,
  open(sql) {
    if (typeof sql !== 'function' || !has<Sql>(sql, 'unsafe')) return undefined;
    const { options } = sql;
    return {
      dialect: 'postgres',
      owner: sql,
      // The result of `reserve` is a single connection.
      inTransaction: has(sql, 'savepoint') || (has(sql, 'release') ? undefined : false),
      ...statements(sql),
      // The result is wrapped, because `begin` would treat an array as a list of queries.
      transaction: async (body, guard) =>
        (
          await sql.begin('ISOLATION LEVEL READ COMMITTED', async (tx) => ({
            result: await body(guarded(tx, guard), { ...statements(tx), isWatched: true }),
          }))
        ).result,
      ...(options === undefined ? {} : { source: () => sourceOf(options) }),
    };
  },
};

function statements(sql: Sql): SqlStatements {
  const query = async (text: string, values?: readonly unknown[]) =>
    sql.unsafe(numbered(text, values), [...(values ?? [])]);
  return {
    rows: query,
    change: async (text, values) => (await query(text, values)).count ?? 0,
    script: (texts) => query(texts.join('; ')),
  };
}

/** A query is lazy: its `handler` sends it when somebody awaits it. */
interface Query {
  readonly strings: readonly string[];
  handler(query: Query): void;
  reject(error: unknown): void;
}

function guarded(tx: Sql, guard: StatementGuard): Sql {
  const watch = (query: unknown) => {
    if (!has<Query>(query, 'handler', 'reject')) return query;
    const send = query.handler;
    const checked = (each: Query) => {
      try {
        guard.check(each.strings.join('0'));
      } catch (error) {
        return each.reject(error);
      }
      send(each);
    };
    query.handler = Object.assign(checked, send);
    return query;
  };
  const nested = (argument: unknown) =>
    typeof argument === 'function' ? (inner: Sql) => argument(guarded(inner, guard)) : argument;
  return new Proxy(tx, {
    apply: (_, self, args) => watch(Reflect.apply(tx as Sql & (() => unknown), self, args)),
    get(_, name) {
      const member = Reflect.get(tx, name);
      if (name === 'unsafe' || name === 'file') return (...args: unknown[]) => watch(member(...args));
      if (member === undefined || (name !== 'savepoint' && name !== 'begin')) return member;
      return async (...args: unknown[]) => {
        guard.check('SAVEPOINT');
        return member(...args.map(nested));
      };
    },
  });
}

function sourceOf(options: Options): ConnectionSource | Unsupported {
  const { host, port, path, socket, database, user, pass: password, ssl, connection = {} } = options;
  const advice = 'Pass the address of the database, or a Pool of pg.';
  if (host.length > 1) return unsupported(`Pawl needs a client with one host. ${advice}`);
  if (socket) return unsupported(`Pawl's own connections cannot use the option "socket". ${advice}`);
  const role = connection.role && `-c role=${String(connection.role).replace(/[\\\s]/g, '\\$&')}`;
  const startup = [connection.options, role].filter(Boolean).join(' ');
  return {
    settings: {
      host: typeof path === 'string' ? dirname(path) : host[0],
      port: port[0],
      database,
      user,
      password,
      ssl: sslFor(ssl),
      ...(startup === '' ? {} : { options: startup }),
    },
    isTlsOptional: ssl === 'prefer' || ssl === 'allow',
  };
}

/** The option `ssl` of `pg`. With `require`, `prefer` and `allow`, postgres.js does not check the server's certificate. */
function sslFor(ssl: unknown): unknown {
  if (ssl === 'require' || ssl === 'prefer' || ssl === 'allow') return { rejectUnauthorized: false };
  if (ssl === 'disable') return false;
  return typeof ssl === 'object' && ssl !== null ? ssl : Boolean(ssl);
}
