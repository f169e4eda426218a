import { type Adapter, around, has } from './adapter.ts';
import {
  dialectNamed,
  numbered,
  otherDialect,
  type Row,
  type SqlDialect,
  type SqlHandle,
  type SqlStatements,
  type StatementGuard,
} from './sql.ts';

/** A `Kysely`, or one of its transactions. */
export interface Kysely {
  readonly isTransaction: boolean;
  executeQuery(...args: never[]): Promise<unknown>;
}

export type KyselyTransaction<D> = D extends {
  transaction(): { execute(work: (tx: infer Tx) => Promise<never>): unknown };
}
  ? Tx
  : never;

interface Connection {
  executeQuery(query: object): Promise<{ rows: Row[]; numAffectedRows?: bigint }>;
}

interface Provider {
  provideConnection<T>(use: (connection: Connection) => Promise<T>, options?: object): Promise<T>;
}

interface Builder {
  setIsolationLevel(level: string): Builder;
  execute<T>(body: (tx: KyselyDatabase) => Promise<T>): Promise<T>;
}

export interface KyselyDatabase extends Connection {
  readonly isTransaction: boolean;
  getExecutor(): Provider & {
    readonly adapter: object;
    withConnectionProvider(provider: Provider): unknown;
  };
  withPlugin(plugin: object): KyselyDatabase;
  transaction(): Builder;
}

export const kysely: Adapter<SqlHandle> = {
  name: 'Kysely',
  open(db) {
    if (!has<KyselyDatabase>(db, 'getExecutor', 'selectFrom', 'transaction')) return undefined;
    const { adapter } = db.getExecutor();
    const dialect = dialectOf(adapter);
    if (dialect === undefined) return otherDialect('Kysely', adapter.constructor.name);
    return {
      dialect,
      owner: adapter,
      inTransaction: db.isTransaction,
      mayHaveEnded: !db.getExecutor().constructor.name.includes('NotCommittedOrRolledBack'),
      ...statements(db, dialect),
      surviveLoss: async () => surviveLoss(await connectionOf(db)),
      transaction(body, guard) {
        const isPostgres = dialect === 'postgres';
        const builder = lending(db, async (connection) => {
          if (isPostgres) await surviveLoss(connection);
          return guarded(connection, guard);
        }).transaction();
        return (isPostgres ? builder.setIsolationLevel('read committed') : builder).execute((tx) =>
          body(tx, statements(tx, dialect)),
        );
      },
    };
  },
};

/** Dialects of other packages use or extend Kysely's own adapter classes. */
function dialectOf(adapter: object | null): SqlDialect | undefined {
  if (adapter === null) return undefined;
  return (
    dialectNamed(adapter.constructor.name.replace(/^_/, '')) ?? dialectOf(Object.getPrototypeOf(adapter))
  );
}

export function connectionOf(tx: KyselyDatabase): Promise<Connection> {
  return tx.getExecutor().provideConnection(async (connection) => connection);
}

const NO_CHANGE = {
  transformQuery: ({ node }: { node: unknown }) => node,
  transformResult: async ({ result }: { result: unknown }) => result,
};

/** A copy of `db` whose transactions run their statements on what `lend` makes of the connection. */
function lending(db: KyselyDatabase, lend: (connection: Connection) => Promise<Connection>): KyselyDatabase {
  // A plugin gives the copy an executor of its own.
  const copy = db.withPlugin(NO_CHANGE);
  copy.getExecutor().withConnectionProvider = (provider) =>
    db.getExecutor().withConnectionProvider({
      provideConnection: (use, options) =>
        provider.provideConnection(async (connection) => use(await lend(connection)), options),
    });
  return copy;
}

/** Older versions of Kysely go on sending the statements of a transaction after its end. */
function guarded(connection: Connection, guard: StatementGuard): Connection {
  return around(connection, (method, [query], call) => {
    const { sql = '' } = (query ?? {}) as { sql?: string };
    if (method === 'executeQuery') return guard.send(sql, async () => call());
    if (method === 'streamQuery') guard.check(sql);
    return call();
  });
}

function compiled(sql: unknown, parameters: readonly unknown[] = []): object {
  const query = { kind: 'RawNode', sqlFragments: [String(sql)], parameters: [] };
  return { sql, parameters, query, queryId: { queryId: 'pawl' } };
}

function statements(db: Connection, dialect: SqlDialect): SqlStatements {
  const query = (text: string, values?: readonly unknown[]) =>
    db.executeQuery(compiled(dialect === 'postgres' ? numbered(text, values) : text, values));
  return {
    rows: async (text, values) => (await query(text, values)).rows,
    change: async (text, values) => Number((await query(text, values)).numAffectedRows ?? 0),
  };
}

const surviving = new WeakSet<Connection>();

/**
 * When Postgres ends an idle transaction, the client of `pg` emits `error`. Kysely does not listen, so the process would end, and
 * Kysely hides the client. But `pg` hands its protocol connection to a query with `submit`, and the error is thrown through there.
 */
async function surviveLoss(connection: Connection): Promise<void> {
  if (surviving.has(connection)) return;
  surviving.add(connection);
  const submit = (wire: { emit(event: string, ...args: unknown[]): unknown }) => {
    const emit = wire.emit.bind(wire);
    wire.emit = (event, ...args) => {
      try {
        return emit(event, ...args);
      } catch (error) {
        if (!['error', 'errorMessage', 'end'].includes(event)) throw error;
        return true;
      }
    };
    // With an error as the result, `pg` sends nothing.
    return new Error('not a query');
  };
  await connection.executeQuery(compiled({ submit, handleError() {}, toString: () => '' })).catch(() => {});
}
