import { type Adapter, has } from './adapter.ts';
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

interface Builder {
  setIsolationLevel(level: string): Builder;
  execute<T>(body: (tx: KyselyDatabase) => Promise<T>): Promise<T>;
}

export interface KyselyDatabase extends Connection {
  readonly isTransaction: boolean;
  getExecutor(): {
    readonly adapter: object;
    provideConnection(use: (connection: Connection) => Promise<Connection>): Promise<Connection>;
  };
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
      ...statements(db, dialect),
      surviveLoss: () => surviveLoss(db),
      transaction(body, guard) {
        const builder = db.transaction();
        const isPostgres = dialect === 'postgres';
        return (isPostgres ? builder.setIsolationLevel('read committed') : builder).execute(async (tx) => {
          if (isPostgres) await surviveLoss(tx);
          await guardKysely(tx, guard);
          return body(tx, statements(tx, dialect));
        });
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

function connectionOf(tx: KyselyDatabase): Promise<Connection> {
  return tx.getExecutor().provideConnection(async (connection) => connection);
}

export async function guardKysely(tx: KyselyDatabase, guard: StatementGuard): Promise<void> {
  guard.watch(await connectionOf(tx), 'executeQuery', ({ sql }: { sql: string }) => sql);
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
async function surviveLoss(tx: KyselyDatabase): Promise<void> {
  const connection = await connectionOf(tx);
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
